// Measures the engine's write amplification and space amplification, and the read latency that
// results.
//
//   rutile_rewrite_bench DIRECTORY [--mebibytes M] [--value-bytes 100,1000,16384] [--rounds R]
//
// The first round writes every key once, in random order. Each further round overwrites the same
// number of random keys. Values are synthetic JSON. Reads use random keys and a block cache of one
// tenth of the data size.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <cstdint>
#include <ctime>
#include <filesystem>
#include <string>
#include <vector>

#include "base/random.h"
#include "bench/cache/random_reads.h"
#include "bench/engine_fill.h"
#include "engine/rocks/rocks_engine.h"

namespace rutile::bench {
namespace {

using engine::ColumnFamily;

struct Flags {
  std::string directory = {};
  std::uint64_t mebibytes = 1024;
  std::vector<std::size_t> value_bytes = {100, 1000, 16384};
  std::uint64_t rounds = 2;
  std::uint64_t gets = 20'000;
  std::string overrides = {};
};

// Returns a value that compresses like application data: repeated field names, words and numbers.
std::string MakeValue(SeededRandom& random, std::size_t bytes) {
  std::string value = "{";
  while (value.size() < bytes) {
    // Pick a word from a fixed vocabulary of 1,000. The seed determines its letters.
    SeededRandom letters(random.Below(1000));
    std::string word;
    for (std::uint64_t i = letters.Below(8) + 3; i > 0; --i) {
      word.push_back(static_cast<char>('a' + letters.Below(26)));
    }
    value += "\"name\": \"" + word + "\", \"id\": " + std::to_string(random.Next() >> 32) + ", ";
  }
  value.resize(bytes);
  return value;
}

std::uint64_t DirectoryBytes(const std::string& directory) {
  std::uint64_t bytes = 0;
  for (const auto& file : std::filesystem::recursive_directory_iterator(directory)) {
    if (file.is_regular_file()) bytes += file.file_size();
  }
  return bytes;
}

void Measure(const Flags& flags, std::size_t value_bytes) {
  const std::string directory = flags.directory + "/rewrite";
  std::filesystem::remove_all(directory);
  const std::uint64_t keys = (flags.mebibytes << 20) / value_bytes;
  const std::uint64_t bytes = keys * value_bytes;
  SeededRandom random(1);
  const std::uint64_t written_before = ProcessIoBytes("wchar");
  const std::clock_t cpu_before = std::clock();
  {
    auto opened = engine::OpenRocksEngine({.directory = directory, .overrides = flags.overrides});
    Must(opened.status());
    EngineFill fill(*opened.value());
    for (std::uint64_t i = 0; i < keys * flags.rounds; ++i) {
      const std::uint64_t key = i < keys ? i : random.Below(keys);
      fill.Put(ColumnFamily::kDefault, ScatteredKey(key), MakeValue(random, value_bytes));
    }
    fill.Finish();
    Must(opened.value()->Compact(ColumnFamily::kDefault, {}));
  }
  const double written = static_cast<double>(ProcessIoBytes("wchar") - written_before);
  const double cpu = static_cast<double>(std::clock() - cpu_before) / CLOCKS_PER_SEC;
  const double kept = static_cast<double>(DirectoryBytes(directory));

  auto opened = engine::OpenRocksEngine(
      {.directory = directory, .block_cache_bytes = bytes / 10, .overrides = flags.overrides});
  Must(opened.status());
  const RandomReads reads = ReadAtRandom(*opened.value(), keys, flags.gets, random);
  fmt::print("| {} | {:.1f} | {:.2f} | {:.1f} | {:.1f} | {:.0f} | {:.0f} |\n", value_bytes,
             written / static_cast<double>(bytes * flags.rounds), kept / static_cast<double>(bytes),
             cpu, reads.kibibytes, reads.median_us, reads.p99_us);
  std::fflush(stdout);
  std::filesystem::remove_all(directory);
}

int Run(const Flags& flags) {
  fmt::print(
      "| value, B | written / put | on disk / data | CPU, s | KiB read per get | get p50, us | get "
      "p99, us |\n");
  fmt::print("|---|---|---|---|---|---|---|\n");
  for (const std::size_t value_bytes : flags.value_bytes) Measure(flags, value_bytes);
  return 0;
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  rutile::bench::Flags flags;
  CLI::App app("Measure the engine's write and space amplification");
  app.add_option("directory", flags.directory, "Directory in which to create the engine")
      ->required();
  app.add_option("--mebibytes", flags.mebibytes, "Size of the data set in MiB")
      ->capture_default_str();
  app.add_option("--value-bytes", flags.value_bytes, "Value sizes to measure")
      ->delimiter(',')
      ->capture_default_str();
  app.add_option("--rounds", flags.rounds, "Total volume to write, as a multiple of the data set")
      ->capture_default_str();
  app.add_option("--gets", flags.gets, "Number of reads")->capture_default_str();
  app.add_option("--settings", flags.overrides,
                 "RocksDB options that override the defaults: 'name=value;...'");
  CLI11_PARSE(app, argc, argv);
  return rutile::bench::Run(flags);
}
