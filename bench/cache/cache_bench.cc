// Measures random point reads when the data set is many times larger than the block cache.
//
//   rutile_cache_bench DIRECTORY [--keys N] [--gets G] [--times 10,100,500]
//
// Writes values of 100 random bytes in random key order, compacts them, and reads random keys once
// for each ratio of data size to cache size. Bytes are counted at the read system call, including
// page cache hits, so that figure does not depend on the machine.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "base/random.h"
#include "bench/cache/random_reads.h"
#include "bench/engine_fill.h"
#include "bench/random_bytes.h"
#include "engine/rocks/rocks_engine.h"

namespace rutile::bench {
namespace {

using engine::ColumnFamily;

struct Flags {
  std::string directory = {};
  std::uint64_t keys = 5'000'000;
  std::uint64_t gets = 20'000;
  std::vector<std::uint64_t> times = {10, 100, 500};  // Ratios of data size to cache size.
};

constexpr std::size_t kValueBytes = 100;

void Fill(const std::string& directory, std::uint64_t keys) {
  auto opened = engine::OpenRocksEngine({.directory = directory});
  Must(opened.status());
  EngineFill fill(*opened.value());
  SeededRandom random(1);
  for (std::uint64_t i = 0; i < keys; ++i) {
    fill.Put(ColumnFamily::kDefault, ScatteredKey(i),
             std::string(RandomBytes(random, kValueBytes).view()));
  }
  fill.Finish();
  Must(opened.value()->Compact(ColumnFamily::kDefault, {}));
}

void Measure(const std::string& directory, const Flags& flags, std::uint64_t times) {
  const std::uint64_t cache = flags.keys * kValueBytes / times;
  auto opened = engine::OpenRocksEngine(
      {.directory = directory, .block_cache_bytes = static_cast<std::size_t>(cache)});
  Must(opened.status());
  SeededRandom random(2);
  const RandomReads reads = ReadAtRandom(*opened.value(), flags.keys, flags.gets, random);
  fmt::print("| {} | {:.1f} | {:.1f} | {:.1f} |\n", times, reads.kibibytes, reads.median_us,
             reads.p99_us);
}

int Run(const Flags& flags) {
  const std::string directory = flags.directory + "/cache";
  std::filesystem::remove_all(directory);
  Fill(directory, flags.keys);
  fmt::print("| data size / cache size | KiB read per get | p50, us | p99, us |\n");
  fmt::print("|---|---|---|---|\n");
  for (const std::uint64_t times : flags.times) Measure(directory, flags, times);
  std::filesystem::remove_all(directory);
  return 0;
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  rutile::bench::Flags flags;
  CLI::App app("Measure random reads of a data set that is larger than the block cache");
  app.add_option("directory", flags.directory, "Directory in which to create the engine")
      ->required();
  app.add_option("--keys", flags.keys, "Number of keys, each with a 100-byte value")
      ->capture_default_str();
  app.add_option("--gets", flags.gets, "Number of reads per cache size")->capture_default_str();
  app.add_option("--times", flags.times, "Ratios of data size to cache size")
      ->delimiter(',')
      ->capture_default_str();
  CLI11_PARSE(app, argc, argv);
  return rutile::bench::Run(flags);
}
