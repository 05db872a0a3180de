// Measures a WAL that retains many small entries of one region: the time to open it, and the time
// of each purge step afterwards, during which the WAL cannot write.
//
//   rutile_kept_log_bench DIRECTORY [--entries N] [--starts S]
//
// Each entry is written in its own batch, as for a sequential client. The WAL is then reopened
// repeatedly, as by a node that restarts. Every open starts a new segment, so the entries end up in
// old segments, and purging rewrites them once there are too many of those.
//
// The benchmark runs with N and with 10 * N entries and prints a Markdown table. A ratio far above
// 10 indicates quadratic behavior. On failure it prints the error and exits with code 1.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "bench/log/targets.h"
#include "env/posix/posix_files.h"
#include "wal/wal.h"

namespace rutile::bench {
namespace {

using SteadyClock = std::chrono::steady_clock;

constexpr RegionId kRegion(1);
constexpr PeerId kPeer(1);

double MillisSince(SteadyClock::time_point begin) {
  return std::chrono::duration<double, std::milli>(SteadyClock::now() - begin).count();
}

// Times in milliseconds, over all restarts.
struct Costs {
  double longest_open = 0;
  double longest_purge = 0;
  double total = 0;
};

void Append(wal::Wal& wal, std::uint64_t index, const Bytes& payload) {
  wal::RegionWrite write{.region = kRegion, .peer = kPeer, .term = Term(1)};
  write.slice.prev = IdAt(index - 1);
  write.slice.entries.push_back({IdAt(index), EntryType::kNormal, payload});
  Check(wal.Write({write}));
}

Costs Measure(const std::string& directory, std::uint64_t entries, int starts) {
  posix::PosixFileSystem files(directory);
  const Bytes payload(std::string(50, 'x'));
  std::uint64_t last = 0;
  {
    const auto wal = std::move(wal::Wal::Open(files, {}).value().wal);
    while (last < entries) Append(*wal, ++last, payload);
    Check(wal->Sync());
  }
  Costs costs;
  for (int start = 0; start < starts; ++start) {
    auto begin = SteadyClock::now();
    auto opened = wal::Wal::Open(files, {});
    Check(opened.status());
    const double open = MillisSince(begin);
    costs.longest_open = std::max(costs.longest_open, open);
    costs.total += open;
    const auto wal = std::move(opened.value().wal);
    Append(*wal, ++last, payload);
    Check(wal->Sync());
    do {
      begin = SteadyClock::now();
      Check(wal->Purge());
      const double purge_ms = MillisSince(begin);
      costs.longest_purge = std::max(costs.longest_purge, purge_ms);
      costs.total += purge_ms;
      Check(wal->Prefill());
    } while (wal->NeedsPurge());
  }
  return costs;
}

void Run(const std::string& directory, std::uint64_t entries, int starts) {
  std::vector<Costs> measured;
  for (const std::uint64_t count : {entries, 10 * entries}) {
    const std::string subdirectory = directory + "/" + std::to_string(count);
    std::filesystem::create_directories(subdirectory);
    measured.push_back(Measure(subdirectory, count, starts));
    std::filesystem::remove_all(subdirectory);
  }
  fmt::print("| ms, {} starts | {} entries | {} entries | ratio |\n|---|---|---|---|\n", starts,
             entries, 10 * entries);
  const auto row = [&](const char* what, double Costs::*cost) {
    const double few = measured[0].*cost, many = measured[1].*cost;
    fmt::print("| {} | {:.1f} | {:.1f} | **{:.1f}** |\n", what, few, many, many / few);
  };
  row("longest time to open", &Costs::longest_open);
  row("longest time without a write", &Costs::longest_purge);
  row("total of both", &Costs::total);
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  CLI::App app("Measure a WAL that retains many small entries of one region");
  std::string directory;
  std::uint64_t entries = 10'000;
  int starts = 20;
  app.add_option("directory", directory, "Directory on the disk to be measured")->required();
  app.add_option("--entries", entries, "Number of entries in the smaller of the two runs")
      ->capture_default_str();
  app.add_option("--starts", starts, "Number of times the WAL is reopened")->capture_default_str();
  CLI11_PARSE(app, argc, argv);
  directory += "/rutile-kept-log-bench";
  int exit_code = 0;
  try {
    rutile::bench::Run(directory, entries, starts);
  } catch (const std::exception& error) {
    fmt::print(stderr, "error: {}\n", error.what());
    exit_code = 1;
  }
  std::filesystem::remove_all(directory);
  return exit_code;
}
