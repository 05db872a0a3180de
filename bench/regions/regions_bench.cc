// Measures the cost of many regions in a store: write throughput as the same load is spread over
// more regions, and the startup time of a node with many regions.
//
//   rutile_regions_bench DIRECTORY [--regions 1,16,256,4096] [--seconds S] [--rounds N]
//                        [--concurrency C] [--bytes B] [--log-streams N] [--awake]
//   rutile_regions_bench DIRECTORY --start 10000
//
// Three stores run in one process, without placement, clients or a network. Each of C writers keeps
// one put of B bytes in flight, each time to a random region. The region counts alternate in short
// intervals, so that drift in the machine's speed affects them equally, and ratios are medians over
// the rounds. Only the stores being measured are open, because ticking thousands of regions costs
// CPU even without writes.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/random.h"
#include "bench/load/histogram.h"
#include "bench/log/targets.h"
#include "bench/median.h"
#include "bench/random_bytes.h"
#include "bench/regions/store_group.h"

namespace rutile::bench {
namespace {

// The total number of keys. It is fixed so that the engine's work does not depend on the region
// count.
constexpr std::uint64_t kKeys = 100'000;

using SteadyClock = std::chrono::steady_clock;

struct Flags {
  std::string directory = {};
  std::vector<std::uint64_t> regions = {1, 16, 256, 4096};
  double seconds = 1;
  int rounds = 5;
  std::size_t concurrency = 256;
  std::size_t bytes = 256;
  std::size_t log_streams = 1;
  bool hibernate = true;
  std::uint64_t start = 0;
};

// The results for one region count. The vectors have one element per interval.
struct Samples {
  std::vector<double> rates = {}, puts_per_sync = {};
  Histogram latency = {};
  std::uint64_t rejected = 0;
};

// Closed-loop writers. Run() blocks for one interval while the writes complete on the stores'
// threads.
class Load {
 public:
  Load(StoreGroup& group, const Flags& flags) : group_(group), leaders_(group.regions()) {
    for (std::size_t i = 0; i < flags.concurrency; ++i) {
      writers_.push_back(std::make_unique<Writer>(i + 1));
      writers_.back()->value =
          std::string(RandomBytes(writers_.back()->random, flags.bytes).view());
    }
  }

  void Run(double seconds, Samples* samples) {
    samples_ = samples;
    running_ = true;
    in_flight_ = writers_.size();
    for (auto& writer : writers_) Next(*writer);
    const auto begin = SteadyClock::now();
    const std::uint64_t before = done_.load(), batches = group_.batches();
    std::this_thread::sleep_for(std::chrono::duration<double>(seconds));
    const std::uint64_t done = done_.load() - before;
    const double elapsed = std::chrono::duration<double>(SteadyClock::now() - begin).count();
    samples->rates.push_back(static_cast<double>(done) / elapsed);
    samples->puts_per_sync.push_back(static_cast<double>(done) /
                                     static_cast<double>(group_.batches() - batches));
    running_ = false;
    while (in_flight_.load() > 0) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }

 private:
  struct Writer {
    explicit Writer(std::uint64_t seed) : random(seed) {}
    SeededRandom random;
    std::string value = {};
    SteadyClock::time_point start_time = {};
  };

  void Next(Writer& writer) {
    if (!running_) {
      --in_flight_;
      return;
    }
    const std::uint64_t region = writer.random.Below(group_.regions());
    store::Store* leader = leaders_[region].load(std::memory_order_relaxed);
    while (leader == nullptr) {
      leader = group_.LeaderOf(region);
      leaders_[region].store(leader, std::memory_order_relaxed);
    }
    store::Command command;
    command.mutations.push_back(
        {.kind = store::Mutation::Kind::kPut,
         .key = StoreGroup::KeyOf(region) +
                std::to_string(writer.random.Below(kKeys / group_.regions() + 1)),
         .value = writer.value});
    writer.start_time = SteadyClock::now();
    leader->Write({.region = StoreGroup::IdOf(region)}, std::move(command),
                  [this, &writer, region](const store::WriteOutcome& outcome) {
                    Finish(writer, region, std::holds_alternative<store::CommandResult>(outcome));
                  });
  }

  void Finish(Writer& writer, std::uint64_t region, bool is_written) {
    if (is_written) {
      ++done_;
      const std::lock_guard lock(mutex_);
      samples_->latency.Record(SteadyClock::now() - writer.start_time);
    } else {
      {
        const std::lock_guard lock(mutex_);
        ++samples_->rejected;
      }
      leaders_[region].store(nullptr, std::memory_order_relaxed);
    }
    Next(writer);
  }

  StoreGroup& group_;
  std::vector<std::atomic<store::Store*>> leaders_;
  std::vector<std::unique_ptr<Writer>> writers_;
  std::atomic<bool> running_ = false;
  std::atomic<std::size_t> in_flight_ = 0;
  std::atomic<std::uint64_t> done_ = 0;
  std::mutex mutex_;
  Samples* samples_ = nullptr;  // The current results. mutex_ guards `latency` and `rejected`.
};

std::string FormatRange(const std::vector<double>& values) {
  const auto [lowest, highest] = std::minmax_element(values.begin(), values.end());
  return fmt::format("[{:.2f}, {:.2f}]", *lowest, *highest);
}

void MeasureInterval(const Flags& flags, std::uint64_t regions, Samples* samples) {
  StoreGroup group({.directory = flags.directory + fmt::format("/{}", regions),
                    .regions = regions,
                    .log_streams = flags.log_streams,
                    .hibernate_regions = flags.hibernate});
  group.Start();
  group.AwaitLeaders();
  Load load(group, flags);
  Samples warm_up;  // Prepares files and fills caches.
  load.Run(flags.seconds, &warm_up);
  load.Run(flags.seconds, samples);
}

void MeasureLoad(const Flags& flags) {
  std::vector<Samples> all(flags.regions.size());
  for (int round = 0; round < flags.rounds; ++round) {
    for (std::size_t i = 0; i < all.size(); ++i) MeasureInterval(flags, flags.regions[i], &all[i]);
  }
  fmt::print(
      "| regions | puts/s | relative to {} | put p50, p99, ms | puts per sync | rejected "
      "|\n|---|---|---|---|---|---|\n",
      flags.regions[0] == 1 ? "one region" : fmt::format("{} regions", flags.regions[0]));
  for (std::size_t i = 0; i < all.size(); ++i) {
    std::vector<double> ratios;
    for (std::size_t round = 0; round < all[i].rates.size(); ++round) {
      ratios.push_back(all[i].rates[round] / all[0].rates[round]);
    }
    const auto millis = [&](double percentile) {
      return static_cast<double>(all[i].latency.Percentile(percentile).count()) / 1e6;
    };
    fmt::print("| {} | {:.0f} | **{:.2f}** {} | {:.1f}, {:.1f} | {:.1f} | {} |\n", flags.regions[i],
               Median(all[i].rates), Median(ratios), FormatRange(ratios), millis(50), millis(99),
               Median(all[i].puts_per_sync), all[i].rejected);
  }
}

// Measures the startup of a single node with many regions. At the second start, their logs contain
// entries.
void MeasureStart(const Flags& flags) {
  const StoreGroup::Options options{.directory = flags.directory + "/start",
                                    .stores = 1,
                                    .regions = flags.start,
                                    .log_streams = flags.log_streams,
                                    .hibernate_regions = flags.hibernate};
  const auto since = [](SteadyClock::time_point begin) {
    return std::chrono::duration<double>(SteadyClock::now() - begin).count();
  };
  for (const char* what : {"first start", "start"}) {
    const auto begin = SteadyClock::now();
    StoreGroup group(options);
    const double opened = since(begin);
    group.Start();
    const double started = since(begin);
    group.AwaitLeaders();
    const double led = since(begin);
    fmt::print(
        "{} of a node with {} regions: opened after {:.2f} s, accepts messages after {:.2f} s, "
        "leads all regions after {:.2f} s\n",
        what, flags.start, opened, started, led);
    Flags load_flags = flags;
    load_flags.concurrency = 1000;
    Load load(group, load_flags);
    Samples ignored;
    load.Run(flags.seconds, &ignored);
  }
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  CLI::App app("Measure the cost of many regions in a store");
  rutile::bench::Flags flags;
  app.add_option("directory", flags.directory, "Directory to write to")->required();
  app.add_option("--regions", flags.regions, "Region counts to compare")
      ->delimiter(',')
      ->check(CLI::Range(1, 100'000));
  app.add_option("--seconds", flags.seconds, "Length of one measurement interval")
      ->capture_default_str();
  app.add_option("--rounds", flags.rounds, "Number of intervals per region count")
      ->check(CLI::PositiveNumber);
  app.add_option("--concurrency", flags.concurrency, "Number of puts in flight")
      ->capture_default_str();
  app.add_option("--bytes", flags.bytes, "Size of a value")->capture_default_str();
  app.add_option("--log-streams", flags.log_streams, "Number of WAL streams, as in `rutile serve`")
      ->check(CLI::Range(1, 16));
  app.add_flag("--quiet,!--awake", flags.hibernate, "Hibernate idle regions");
  app.add_option("--start", flags.start, "Measure node startup with this many regions instead")
      ->check(CLI::Range(1, 100'000));
  CLI11_PARSE(app, argc, argv);
  flags.directory += "/rutile-regions-bench";
  int exit_code = 0;
  try {
    std::filesystem::remove_all(flags.directory);
    if (flags.start > 0) {
      rutile::bench::MeasureStart(flags);
    } else {
      rutile::bench::MeasureLoad(flags);
    }
  } catch (const std::exception& error) {
    fmt::print(stderr, "error: {}\n", error.what());
    exit_code = 1;
  }
  std::filesystem::remove_all(flags.directory);
  return exit_code;
}
