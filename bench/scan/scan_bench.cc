// Measures an in-process MVCC scan against a bare RocksDB iterator over the same number of keys and
// values.
//
//   rutile_scan_bench DIRECTORY [--keys N] [--rounds R] [--page P]
//
// Keys are written in random order, and RocksDB flushes and compacts them on its own schedule. They
// are then read in order with a new scanner for every P keys, as client requests would. Values are
// random bytes. Those of 100 bytes are inlined in the write CF, and those of 256 and 1,024 bytes
// are in the default CF. The scan and the iterator alternate.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/check.h"
#include "base/random.h"
#include "bench/engine_fill.h"
#include "bench/median.h"
#include "bench/random_bytes.h"
#include "engine/rocks/rocks_engine.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"
#include "mvcc/scanner.h"

namespace rutile::bench {
namespace {

using engine::ColumnFamily;
using SteadyClock = std::chrono::steady_clock;

struct Flags {
  std::string directory = {};
  std::uint64_t keys = 40'000;
  std::uint64_t page = 1000;
  int rounds = 9;
};

constexpr mvcc::Timestamp kStart(900), kCommit(1000), kNow(2000);

void FillRecords(engine::KvEngine& engine, std::uint64_t keys, std::size_t value_bytes) {
  SeededRandom random(1);
  EngineFill fill(engine);
  for (std::uint64_t i = 0; i < keys; ++i) {
    const std::string lock_key = mvcc::LockKey(ScatteredKey(i));
    mvcc::Write write{.start_ts = kStart};
    std::string value(RandomBytes(random, value_bytes).view());
    if (value.size() <= mvcc::kShortValueMaxBytes) {
      write.short_value = std::move(value);
    } else {
      fill.Put(ColumnFamily::kDefault, mvcc::VersionOfLockKey(lock_key, kStart), std::move(value));
    }
    fill.Put(ColumnFamily::kWrite, mvcc::VersionOfLockKey(lock_key, kCommit),
             mvcc::EncodeWrite(write));
  }
  fill.Finish();
}

void FillBare(engine::KvEngine& engine, std::uint64_t keys, std::size_t value_bytes) {
  SeededRandom random(1);
  EngineFill fill(engine);
  for (std::uint64_t i = 0; i < keys; ++i) {
    fill.Put(ColumnFamily::kDefault, ScatteredKey(i),
             std::string(RandomBytes(random, value_bytes).view()));
  }
  fill.Finish();
}

struct ReadTotals {
  std::uint64_t keys = 0;
  std::uint64_t bytes = 0;
};

ReadTotals ReadBare(const engine::KvEngine& engine) {
  ReadTotals read;
  const auto snapshot = engine.GetSnapshot();
  const auto iterator = snapshot->NewIterator(ColumnFamily::kDefault, {});
  for (iterator->Seek({}); iterator->Valid(); iterator->Next()) {
    ++read.keys;
    read.bytes += iterator->key().size() + iterator->value().size();
  }
  Must(iterator->status());
  return read;
}

ReadTotals ReadRecords(const engine::KvEngine& engine, std::uint64_t page) {
  ReadTotals read;
  std::string from;
  while (true) {
    const auto snapshot = engine.GetSnapshot();
    mvcc::ForwardScanner scanner(*snapshot, {.lower = from, .view = {.at = kNow}});
    std::uint64_t left = page;
    while (left > 0) {
      auto item = scanner.Next();
      Must(item.status());
      if (!item.value()) return read;
      auto& pair = std::get<mvcc::Scanner::Pair>(*item.value());
      ++read.keys;
      --left;
      read.bytes += pair.key.size() + pair.value.size();
      if (left == 0) from = std::move(pair.key) + '\0';
    }
  }
}

// Times `read_all` and returns the keys read per second.
template <class ReadAll>
double Measure(const Flags& flags, std::size_t value_bytes, ReadAll read_all) {
  const auto begin = SteadyClock::now();
  const ReadTotals read = read_all();
  const std::chrono::duration<double> took = SteadyClock::now() - begin;
  RUTILE_CHECK(
      read.keys == flags.keys && read.bytes == flags.keys * (ScatteredKey(0).size() + value_bytes),
      "the scan did not return everything that was written");
  return static_cast<double>(read.keys) / took.count();
}

void MeasureValues(const Flags& flags, std::size_t value_bytes) {
  const std::string directory = flags.directory + "/scan";
  std::filesystem::remove_all(directory);
  std::filesystem::create_directories(directory);
  {
    auto records = engine::OpenRocksEngine({.directory = directory + "/records"});
    Must(records.status());
    auto bare = engine::OpenRocksEngine({.directory = directory + "/bare"});
    Must(bare.status());
    FillRecords(*records.value(), flags.keys, value_bytes);
    FillBare(*bare.value(), flags.keys, value_bytes);
    std::vector<double> scans, iterators, ratios;
    for (int round = -1; round < flags.rounds; ++round) {
      const double iterator = Measure(flags, value_bytes, [&] { return ReadBare(*bare.value()); });
      const double scan =
          Measure(flags, value_bytes, [&] { return ReadRecords(*records.value(), flags.page); });
      if (round < 0) continue;  // Round -1 warms up the block cache.
      iterators.push_back(iterator);
      scans.push_back(scan);
      ratios.push_back(scan / iterator);
    }
    fmt::print("| {} B | {:.0f} | {:.0f} | **{:.2f}** |\n", value_bytes, Median(iterators),
               Median(scans), Median(ratios));
  }
  std::filesystem::remove_all(directory);
}

int Run(const Flags& flags) {
  fmt::print("| values | iterator, keys/s | scan, keys/s | ratio |\n");
  fmt::print("|---|---|---|---|\n");
  for (const std::size_t value_bytes : {100U, 256U, 1024U}) MeasureValues(flags, value_bytes);
  return 0;
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  rutile::bench::Flags flags;
  CLI::App app("Compare an MVCC scan with a bare RocksDB iterator");
  app.add_option("directory", flags.directory, "Directory in which to create the engines")
      ->required();
  app.add_option("--keys", flags.keys)->check(CLI::PositiveNumber);
  app.add_option("--page", flags.page, "Number of keys per scanner")->check(CLI::PositiveNumber);
  app.add_option("--rounds", flags.rounds)->check(CLI::PositiveNumber);
  CLI11_PARSE(app, argc, argv);
  return rutile::bench::Run(flags);
}
