// Writes to Rutile's WAL under the control of bench/compare-logs, which alternates between this
// driver and bench/raft-engine.
//
//   rutile_log_driver DIRECTORY --regions R --bytes N --mode batch|writers|bare
//                     [--compress-from BYTES]
//
// The modes are:
// - batch: one thread writes batches sequentially, each with one entry of N bytes per region.
// - writers: each region keeps one entry in flight through the LogWriter.
// - bare: the bytes of each batch go to a preallocated file.
//
// The driver prints "ready" and then reads one duration in seconds per line. It writes for that
// long and replies with a line of JSON: the number of durable entries, the elapsed seconds, and
// latency percentiles in microseconds (per batch, or per entry in the writers mode). At the end of
// its input it reads back the last entries, prints "verified" and removes its files.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <future>
#include <iostream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "bench/load/histogram.h"
#include "bench/log/targets.h"
#include "bench/random_bytes.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "wal/wal.h"

namespace rutile::bench {
namespace {

using SteadyClock = std::chrono::steady_clock;

// Returns a distinct, incompressible payload for each region. bench/raft-engine generates the same
// bytes.
std::vector<Bytes> RandomPayloads(std::uint64_t regions, std::size_t bytes) {
  SeededRandom random(bytes);
  std::vector<Bytes> payloads;
  for (std::uint64_t region = 0; region < regions; ++region) {
    payloads.push_back(RandomBytes(random, bytes));
  }
  return payloads;
}

// Implements one value of --mode.
class Driver {
 public:
  virtual ~Driver() = default;
  // Writes for `seconds` and returns the number of entries that became durable. No write is in
  // flight afterwards.
  virtual std::uint64_t Run(double seconds, Histogram* latency) = 0;
  virtual void Verify() = 0;
};

// Writes batches to a Target sequentially on the caller's thread.
class BatchDriver final : public Driver {
 public:
  BatchDriver(std::unique_ptr<Target> target, std::uint64_t regions)
      : target_(std::move(target)), regions_(regions) {}
  std::uint64_t Run(double seconds, Histogram* latency) override {
    std::uint64_t batches = 0;
    const auto begin = SteadyClock::now();
    for (auto now = begin; now - begin < std::chrono::duration<double>(seconds); ++batches) {
      target_->Append();
      latency->Record(SteadyClock::now() - now);
      target_->RunMaintenance();
      now = SteadyClock::now();
    }
    return batches * regions_;
  }
  void Verify() override { target_->Verify(); }

 private:
  std::unique_ptr<Target> target_;
  const std::uint64_t regions_;
};

// Keeps one entry per region in flight. The clients run on one executor and the WAL on another,
// like the replicas and the WAL of a node.
class WritersDriver final : public Driver {
 public:
  WritersDriver(const std::string& directory, std::vector<Bytes> payloads,
                const wal::Options& log_options)
      : log_(directory, payloads, log_options),
        payloads_(std::move(payloads)),
        clients_(payloads_.size()) {
    retained_entries_ = kKeptBytes / (payloads_.size() * payloads_[0].size()) + 1;
    LogWriter::Options options;
    options.purge_interval = Milliseconds(100);
    writer_ = std::make_unique<LogWriter>(log_.wal(), log_executor_, clock_, options,
                                          [](const Status& status) { ExitWithError(status); });
  }
  ~WritersDriver() override {
    writer_.reset();
    log_executor_.Shutdown();
    client_executor_.Shutdown();
  }

  std::uint64_t Run(double seconds, Histogram* latency) override {
    std::promise<std::uint64_t> finished;
    client_executor_.Post([this, seconds, latency, &finished] {
      latency_ = latency;
      finished_ = &finished;
      entries_ = 0;
      in_flight_ = clients_.size();
      deadline_ = SteadyClock::now() + std::chrono::duration_cast<SteadyClock::duration>(
                                           std::chrono::duration<double>(seconds));
      for (std::size_t i = 0; i < clients_.size(); ++i) Submit(i);
    });
    return finished.get_future().get();
  }

  void Verify() override {
    for (std::size_t i = 0; i < clients_.size(); ++i) {
      const std::uint64_t last = clients_[i].last;
      const auto read = log_.wal().Read(RegionId(i + 1), Index(last - 1), Index(last), 1);
      Check(read.status());
      if (read.value().entries.back().payload != payloads_[i]) Fail("read back the wrong entry");
    }
  }

 private:
  using LogWriter = wal::LogWriter;
  struct Client {
    std::uint64_t last = 0, compacted = 0;
    SteadyClock::time_point submitted = {};
  };

  // Runs on the WAL thread, where nothing would catch an exception.
  [[noreturn]] static void ExitWithError(const Status& status) {
    fmt::print(stderr, "error: {}\n", status.ToString());
    std::exit(1);
  }

  void Submit(std::size_t i) {
    Client& client = clients_[i];
    client.submitted = SteadyClock::now();
    wal::RegionWrite write{.region = RegionId(i + 1), .peer = PeerId(i + 1), .term = Term(1)};
    write.slice.prev = IdAt(client.last);
    write.slice.entries.push_back({IdAt(++client.last), EntryType::kNormal, payloads_[i]});
    if (client.last >= client.compacted + 2 * retained_entries_) {
      client.compacted = client.last - retained_entries_;
      write.compact = IdAt(client.compacted);
    }
    writer_->Submit(std::move(write),
                    [this, i] { client_executor_.Post([this, i] { OnDurable(i); }); });
  }

  void OnDurable(std::size_t i) {
    const auto now = SteadyClock::now();
    latency_->Record(now - clients_[i].submitted);
    ++entries_;
    if (now < deadline_) return Submit(i);
    if (--in_flight_ == 0) finished_->set_value(entries_);
  }

  RutileWal log_;
  const std::vector<Bytes> payloads_;
  std::uint64_t retained_entries_ = 0;
  const posix::PosixClock clock_;
  posix::ThreadExecutor log_executor_{"log"};
  posix::ThreadExecutor client_executor_{"clients"};
  std::unique_ptr<LogWriter> writer_;

  // These fields are used on the client executor.
  std::vector<Client> clients_;
  Histogram* latency_ = nullptr;
  std::promise<std::uint64_t>* finished_ = nullptr;
  std::uint64_t entries_ = 0;
  std::size_t in_flight_ = 0;
  SteadyClock::time_point deadline_ = {};
};

struct Settings {
  std::string directory = {};
  std::uint64_t regions = 1;
  std::size_t bytes = 256;
  std::string mode = "batch";
  wal::Options log = {};
};

std::unique_ptr<Driver> MakeDriver(const Settings& settings) {
  const std::string directory = settings.directory + "/" + settings.mode;
  std::vector<Bytes> payloads = RandomPayloads(settings.regions, settings.bytes);
  if (settings.mode == "writers") {
    return std::make_unique<WritersDriver>(directory, std::move(payloads), settings.log);
  }
  std::unique_ptr<Target> target;
  if (settings.mode == "bare") {
    target = std::make_unique<BareFile>(directory, payloads);
  } else {
    target = std::make_unique<RutileWal>(directory, std::move(payloads), settings.log);
  }
  return std::make_unique<BatchDriver>(std::move(target), settings.regions);
}

void RunCommands(Driver& driver) {
  fmt::print("ready\n");
  std::fflush(stdout);
  for (double seconds = 0; std::cin >> seconds;) {
    Histogram latency;
    const auto begin = SteadyClock::now();
    const std::uint64_t entries = driver.Run(seconds, &latency);
    const double elapsed = std::chrono::duration<double>(SteadyClock::now() - begin).count();
    const auto micros = [&latency](double percent) {
      return static_cast<double>(latency.Percentile(percent).count()) / 1000;
    };
    fmt::print("{{\"entries\": {}, \"seconds\": {}, \"p50\": {:.1f}, \"p99\": {:.1f}}}\n", entries,
               elapsed, micros(50), micros(99));
    std::fflush(stdout);
  }
  driver.Verify();
  fmt::print("verified\n");
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  CLI::App app("Write to Rutile's WAL for the durations that are read from stdin");
  rutile::bench::Settings settings;
  app.add_option("directory", settings.directory, "Directory to write to; it is removed at the end")
      ->required();
  app.add_option("--regions", settings.regions, "Number of regions")->check(CLI::Range(1, 1 << 16));
  app.add_option("--bytes", settings.bytes, "Size of an entry")->check(CLI::Range(1, 1 << 20));
  app.add_option("--mode", settings.mode, "Write mode")
      ->check(CLI::IsMember({"batch", "writers", "bare"}));
  app.add_option("--compress-from", settings.log.compress_from_bytes,
                 "Compression threshold in bytes; 0 disables compression");
  CLI11_PARSE(app, argc, argv);
  int exit_code = 0;
  try {
    std::filesystem::create_directories(settings.directory);
    rutile::bench::RunCommands(*rutile::bench::MakeDriver(settings));
  } catch (const std::exception& error) {
    fmt::print(stderr, "error: {}\n", error.what());
    exit_code = 1;
  }
  std::filesystem::remove_all(settings.directory);
  return exit_code;
}
