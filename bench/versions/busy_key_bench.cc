// Measures how the versions of a hot key slow down reads until GC removes them.
//
//   rutile_busy_key_bench DIRECTORY [--versions N] [--reads R] [--rounds T]
//
// One of 1,000 keys has either N versions, or one value followed by Lock records up to a total of
// N. The benchmark reads that key at the latest and at the first timestamp, and scans all keys.
// RocksDB flushes and compacts on its own schedule.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/check.h"
#include "bench/engine_fill.h"
#include "bench/median.h"
#include "engine/rocks/rocks_engine.h"
#include "mvcc/keys.h"
#include "mvcc/reader.h"
#include "mvcc/records.h"
#include "mvcc/scanner.h"

namespace rutile::bench {
namespace {

using engine::ColumnFamily;
using mvcc::Timestamp;
using SteadyClock = std::chrono::steady_clock;

struct Flags {
  std::string directory = {};
  std::uint64_t versions = 100'000;
  std::uint64_t reads = 1'000;
  int rounds = 5;
};

constexpr std::uint64_t kKeys = 1000;
constexpr std::uint64_t kFirst = 1000;  // The commit_ts of every key's first version.

std::string Key(std::uint64_t number) { return fmt::format("key-{:06}", number); }

void Fill(engine::KvEngine& engine, std::uint64_t versions, mvcc::Write::Kind kind) {
  EngineFill fill(engine);
  const auto put = [&fill](std::uint64_t key, std::uint64_t commit, mvcc::Write write) {
    write.start_ts = Timestamp(commit - 1);
    if (write.kind == mvcc::Write::Kind::kPut) write.short_value = std::string(100, 'v');
    fill.Put(ColumnFamily::kWrite, mvcc::VersionKey(Key(key), Timestamp(commit)),
             mvcc::EncodeWrite(write));
  };
  for (std::uint64_t key = 0; key < kKeys; ++key) put(key, kFirst, {});
  for (std::uint64_t i = 1; i < versions; ++i) put(kKeys / 2, kFirst + 2 * i, {.kind = kind});
  fill.Finish();
}

// Runs `action` `times` times and returns the mean time in microseconds.
template <class F>
double Measure(std::uint64_t times, F action) {
  const auto begin = SteadyClock::now();
  for (std::uint64_t i = 0; i < times; ++i) action();
  const std::chrono::duration<double, std::micro> took = SteadyClock::now() - begin;
  return took.count() / static_cast<double>(times);
}

void Read(const engine::Snapshot& snapshot, Timestamp at) {
  const auto result = mvcc::Reader(snapshot).Get(Key(kKeys / 2), {.at = at});
  Must(result.status());
  const auto* found = std::get_if<std::optional<mvcc::FoundValue>>(&result.value());
  RUTILE_CHECK(found != nullptr && found->has_value(), "the hot key was not found");
}

void Scan(const engine::Snapshot& snapshot) {
  mvcc::ForwardScanner scanner(snapshot, {.view = {.at = mvcc::kMaxTimestamp}});
  std::uint64_t keys = 0;
  while (true) {
    const auto item = scanner.Next();
    Must(item.status());
    if (!item.value()) break;
    ++keys;
  }
  RUTILE_CHECK(keys == kKeys, "the scan skipped keys");
}

void MeasureCase(const Flags& flags, const std::string& what, std::uint64_t versions,
                 mvcc::Write::Kind kind) {
  const std::string directory = flags.directory + "/busy-key";
  std::filesystem::remove_all(directory);
  {
    auto opened = engine::OpenRocksEngine({.directory = directory});
    Must(opened.status());
    Fill(*opened.value(), versions, kind);
    const auto snapshot = opened.value()->GetSnapshot();
    std::vector<double> now, first, scan;
    for (int round = 0; round < flags.rounds; ++round) {
      now.push_back(Measure(flags.reads, [&] { Read(*snapshot, mvcc::kMaxTimestamp); }));
      first.push_back(Measure(flags.reads, [&] { Read(*snapshot, Timestamp(kFirst)); }));
      scan.push_back(Measure(10, [&] { Scan(*snapshot); }));
    }
    fmt::print("| {} | {:.1f} | {:.1f} | {:.0f} |\n", what, Median(now), Median(first),
               Median(scan));
  }
  std::filesystem::remove_all(directory);
}

int Run(const Flags& flags) {
  using Kind = mvcc::Write::Kind;
  fmt::print("| the hot key has | read latest, us | read oldest, us | scan of {} keys, us |\n",
             kKeys);
  fmt::print("|---|---|---|---|\n");
  MeasureCase(flags, "one version", 1, Kind::kPut);
  MeasureCase(flags, fmt::format("{} versions", flags.versions), flags.versions, Kind::kPut);
  MeasureCase(flags, fmt::format("one version, and was locked {} times since", flags.versions - 1),
              flags.versions, Kind::kLock);
  return 0;
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  rutile::bench::Flags flags;
  CLI::App app("Measure reads of a key with many versions");
  app.add_option("directory", flags.directory, "Directory in which to create the engine")
      ->required();
  app.add_option("--versions", flags.versions)->check(CLI::PositiveNumber);
  app.add_option("--reads", flags.reads, "Number of reads per measurement")
      ->check(CLI::PositiveNumber);
  app.add_option("--rounds", flags.rounds)->check(CLI::PositiveNumber);
  CLI11_PARSE(app, argc, argv);
  return rutile::bench::Run(flags);
}
