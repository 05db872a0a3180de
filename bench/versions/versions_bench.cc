// Measures looking up the newest version of a key in RocksDB. It compares a version cursor, which
// skips the SSTs without the key, with an iterator, which seeks in all of them.
//
//   rutile_versions_bench DIRECTORY [--keys N] [--lookups L] [--rounds R]
//
// Write records with inlined 100-byte values are written in random order, as by transactions, and
// RocksDB flushes and compacts them on its own schedule. Existing and missing keys are then looked
// up, each with a new cursor or iterator, as in a point read. The two methods alternate.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "base/check.h"
#include "base/random.h"
#include "bench/engine_fill.h"
#include "bench/median.h"
#include "engine/rocks/rocks_engine.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::bench {
namespace {

using engine::ColumnFamily;
using SteadyClock = std::chrono::steady_clock;

struct Flags {
  std::string directory = {};
  std::uint64_t keys = 1'000'000;
  std::uint64_t lookups = 20'000;
  int rounds = 5;
};

constexpr mvcc::Timestamp kCommit(1000);
constexpr mvcc::Timestamp kNow(2000);

// Only the keys of even numbers are written.
std::string Key(std::uint64_t number) { return mvcc::LockKey(ScatteredKey(number)); }

void Fill(engine::KvEngine& engine, std::uint64_t keys) {
  const mvcc::Write write{.start_ts = mvcc::Timestamp(900), .short_value = std::string(100, 'v')};
  const std::string record = mvcc::EncodeWrite(write);
  EngineFill fill(engine);
  for (std::uint64_t i = 0; i < keys; ++i) {
    fill.Put(ColumnFamily::kWrite, mvcc::VersionOfLockKey(Key(2 * i), kCommit), record);
  }
  fill.Finish();
}

enum class Method : std::uint8_t { kIterator, kCursor };

// Returns whether the key has a version that is visible at kNow.
bool Find(const engine::Snapshot& snapshot, Method method, const std::string& lock_key) {
  std::unique_ptr<engine::Cursor> cursor;
  if (method == Method::kCursor) {
    cursor = snapshot.NewVersionCursor();
  } else {
    cursor = snapshot.NewIterator(ColumnFamily::kWrite, {});
  }
  cursor->Seek(mvcc::VersionOfLockKey(lock_key, kNow));
  Must(cursor->status());
  return cursor->Valid() && mvcc::SplitVersionKey(cursor->key())->lock_key == lock_key;
}

// Returns lookups per second. The same seed selects the same keys.
double MeasureLookups(const engine::KvEngine& engine, const Flags& flags, Method method,
                      bool exists, std::uint64_t seed) {
  SeededRandom random(seed);
  const auto snapshot = engine.GetSnapshot();
  const auto begin = SteadyClock::now();
  for (std::uint64_t i = 0; i < flags.lookups; ++i) {
    const bool found =
        Find(*snapshot, method, Key(2 * random.Below(flags.keys) + (exists ? 0 : 1)));
    RUTILE_CHECK(found == exists, "a lookup found a missing key or missed an existing one");
  }
  const std::chrono::duration<double> took = SteadyClock::now() - begin;
  return static_cast<double>(flags.lookups) / took.count();
}

int Run(const Flags& flags) {
  const std::string directory = flags.directory + "/versions";
  std::filesystem::remove_all(directory);
  {
    auto opened = engine::OpenRocksEngine({.directory = directory});
    Must(opened.status());
    engine::KvEngine& engine = *opened.value();
    Fill(engine, flags.keys);
    fmt::print("| {} keys | iterator, lookups/s | cursor, lookups/s | ratio |\n", flags.keys);
    fmt::print("|---|---|---|---|\n");
    for (const bool exists : {true, false}) {
      std::vector<double> iterators, cursors, ratios;
      for (int round = 0; round < flags.rounds; ++round) {
        const auto seed = static_cast<std::uint64_t>(round);
        iterators.push_back(MeasureLookups(engine, flags, Method::kIterator, exists, seed));
        cursors.push_back(MeasureLookups(engine, flags, Method::kCursor, exists, seed));
        ratios.push_back(cursors.back() / iterators.back());
      }
      fmt::print("| {} | {:.0f} | {:.0f} | **{:.2f}** |\n", exists ? "existing" : "missing",
                 Median(iterators), Median(cursors), Median(ratios));
    }
  }
  std::filesystem::remove_all(directory);
  return 0;
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  rutile::bench::Flags flags;
  CLI::App app("Compare a version cursor with an iterator for point lookups");
  app.add_option("directory", flags.directory, "Directory in which to create the engine")
      ->required();
  app.add_option("--keys", flags.keys)->check(CLI::PositiveNumber);
  app.add_option("--lookups", flags.lookups, "Number of lookups per measurement")
      ->check(CLI::PositiveNumber);
  app.add_option("--rounds", flags.rounds)->check(CLI::PositiveNumber);
  CLI11_PARSE(app, argc, argv);
  return rutile::bench::Run(flags);
}
