// Measures RocksDB compactions with the GC compaction filter against the same compactions without
// it.
//
//   rutile_garbage_bench DIRECTORY [--keys N] [--versions V] [--rounds R]
//
// Writes and flushes one region of N keys with V versions each, with short values inlined in the
// write CF. The data is then compacted either without the filter, or with a safe point above all
// versions, which drops all but the newest version of each key. The two variants alternate, each on
// a fresh engine.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/check.h"
#include "bench/engine_fill.h"
#include "bench/median.h"
#include "codec/keys.h"
#include "engine/rocks/rocks_engine.h"
#include "kv/gc/compaction_filter.h"
#include "kv/region_metadata.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::bench {
namespace {

using engine::ColumnFamily;
using SteadyClock = std::chrono::steady_clock;

struct Flags {
  std::string directory = {};
  std::uint64_t keys = 100'000;
  std::uint64_t versions = 10;
  int rounds = 3;
};

void Fill(engine::KvEngine& engine, const Flags& flags) {
  const std::string value(64, 'v');
  EngineFill fill(engine);
  // Write one version of every key at a time, as a stream of updates would.
  for (std::uint64_t version = 1; version <= flags.versions; ++version) {
    for (std::uint64_t key = 0; key < flags.keys; ++key) {
      const mvcc::Write write{.start_ts = mvcc::Timestamp(10 * version),
                              .short_value = value + std::to_string(key * version)};
      fill.Put(ColumnFamily::kWrite,
               mvcc::VersionKey(fmt::format("key-{:012}", key), mvcc::Timestamp(10 * version + 5)),
               mvcc::EncodeWrite(write));
    }
  }
  fill.Finish();
}

// Waits until no background compaction is running. One that has already started would not use a
// filter that is installed later.
void WaitForCompactions(const engine::KvEngine& engine) {
  const auto is_compacting = [&engine] {
    const auto numbers = engine.Statistics();
    return std::any_of(numbers.begin(), numbers.end(), [](const auto& number) {
      return number.first == "running_compactions" && number.second > 0;
    });
  };
  while (is_compacting()) std::this_thread::sleep_for(std::chrono::milliseconds(10));
}

// Fills a fresh engine, compacts it, and returns the input records compacted per second.
double Compact(const std::string& directory, const Flags& flags, bool with_gc) {
  std::filesystem::remove_all(directory);
  auto opened = engine::OpenRocksEngine({.directory = directory});
  Must(opened.status());
  engine::KvEngine& engine = *opened.value();
  Fill(engine, flags);
  WaitForCompactions(engine);
  store::Region region{.id = store::kFirstUserRegion};
  region.peers.push_back({.id = PeerId(1), .store = StoreId(1)});
  const auto filter = std::make_shared<kv::GcCompactionFilter>(engine);
  if (with_gc) {
    engine::WriteBatch batch;
    batch.Put(ColumnFamily::kMeta, codec::SafePointKey(region.id),
              kv::EncodeRegionMetadata({.safe_point = mvcc::Timestamp(10 * flags.versions + 9)}));
    Must(engine.Write(batch));
    Must(engine.Flush());
    filter->OnRegionPresent(region);
    engine.SetCompactionFilter(filter);
  }
  const auto begin = SteadyClock::now();
  Must(engine.Compact(ColumnFamily::kWrite, {}));
  const std::chrono::duration<double> took = SteadyClock::now() - begin;
  const std::uint64_t expected = with_gc ? flags.keys * (flags.versions - 1) : 0;
  RUTILE_CHECK(filter->dropped() >= expected, "the compaction filter kept obsolete versions");
  return static_cast<double>(flags.keys * flags.versions) / took.count();
}

int Run(const Flags& flags) {
  const std::string directory = flags.directory + "/garbage";
  std::vector<double> plain_rates, gc_rates, ratios;
  for (int round = 0; round < flags.rounds; ++round) {
    plain_rates.push_back(Compact(directory, flags, false));
    gc_rates.push_back(Compact(directory, flags, true));
    ratios.push_back(gc_rates.back() / plain_rates.back());
  }
  std::filesystem::remove_all(directory);
  fmt::print("| keys | versions per key | records/s without GC | records/s with GC | ratio |\n");
  fmt::print("|---|---|---|---|---|\n");
  fmt::print("| {} | {} | {:.0f} | {:.0f} | **{:.2f}** |\n", flags.keys, flags.versions,
             Median(plain_rates), Median(gc_rates), Median(ratios));
  return 0;
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  rutile::bench::Flags flags;
  CLI::App app("Measure compactions with and without the GC compaction filter");
  app.add_option("directory", flags.directory, "Directory in which to create the engines")
      ->required();
  app.add_option("--keys", flags.keys)->check(CLI::PositiveNumber);
  app.add_option("--versions", flags.versions)->check(CLI::PositiveNumber);
  app.add_option("--rounds", flags.rounds)->check(CLI::PositiveNumber);
  CLI11_PARSE(app, argc, argv);
  return rutile::bench::Run(flags);
}
