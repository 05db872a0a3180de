// Measures how long a split blocks writes to a region.
//
// Writers run continuously on both sides of the split key. The gap is the longest time in which no
// write completes on one side. The baseline is the longest gap in an equally long period without a
// split, which shows the machine's own noise.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "client/client.h"
#include "env/posix/posix_clock.h"
#include "proto/pdpb.pb.h"

namespace rutile::bench {
namespace {

struct Flags {
  std::vector<std::string> endpoints = {"127.0.0.1:20160"};
  int splits = 100;
  int writers = 16;  // Per side of the split key.
};

constexpr Duration kSettleTime = Milliseconds(100);

// Runs `count` closed-loop writers on each side of a movable split key and tracks the gaps between
// their completions. Thread-safe.
class Writers {
 public:
  Writers(client::RawClient& raw, int count) : raw_(raw), running_(2 * count) {
    for (int i = 0; i < count; ++i) {
      for (const std::size_t side : {std::size_t{0}, std::size_t{1}}) Write(side);
    }
  }
  ~Writers() {
    stopped_ = true;
    while (running_ > 0) std::this_thread::sleep_for(Milliseconds(1));
  }

  void MoveTo(int position) { position_ = position; }
  // Returns the longest gap on either side since the previous call.
  Duration TakeGap() {
    const std::lock_guard lock(mutex_);
    Duration gap = {};
    for (Side& side : sides_) {
      gap = std::max({gap, side.gap, clock_.Now() - side.last});
      side.gap = {};
    }
    return gap;
  }
  static std::string KeyAt(int position) {
    std::array<char, 16> text = {};
    std::snprintf(text.data(), text.size(), "k%08d", position);
    return text.data();
  }

 private:
  struct Side {
    Instant last = {};  // When the latest write completed.
    Duration gap = {};
  };

  void Write(std::size_t side) {
    if (stopped_) {
      --running_;
      return;
    }
    // Write just before or just after the split key.
    const int position = position_;
    const std::string key = KeyAt(side == 0 ? position - 1 : position) + (side == 0 ? "~" : "!") +
                            std::to_string(next_++ % kKeys);
    raw_.Put(key, std::string(kValueBytes, 'v'), 0, [this, side](const Status& status) {
      if (!status.ok()) std::fprintf(stderr, "%s\n", status.ToString().c_str());
      {
        const std::lock_guard lock(mutex_);
        const Instant now = clock_.Now();
        Side& state = sides_[side];
        if (state.last != Instant()) state.gap = std::max(state.gap, now - state.last);
        state.last = now;
      }
      Write(side);
    });
  }

  static constexpr std::uint64_t kKeys = 1000;
  static constexpr std::size_t kValueBytes = 100;
  client::RawClient& raw_;
  const posix::PosixClock clock_;
  std::atomic<int> position_ = 1;
  std::atomic<std::uint64_t> next_ = 0;
  std::atomic<bool> stopped_ = false;
  std::atomic<int> running_;
  std::mutex mutex_;
  std::array<Side, 2> sides_;
};

Status SplitAt(client::Client& client, const std::string& key) {
  const auto reply = client::Await<Result<std::string>>([&](const auto& done) {
    client.CallPlacement({.method = "/pdpb.PD/SplitRegions",
                          .request =
                              [key](std::uint64_t cluster) {
                                pdpb::SplitRegionsRequest request;
                                request.mutable_header()->set_cluster_id(cluster);
                                request.add_split_keys(key);
                                return request.SerializeAsString();
                              }},
                         done);
  });
  RUTILE_RETURN_IF_ERROR(reply.status());
  pdpb::SplitRegionsResponse response;
  const bool ok = response.ParseFromString(reply.value()) && response.regions_id_size() == 1;
  return ok ? Status() : Status(Code::kUnavailable, response.header().error().message());
}

std::string FormatPercentiles(std::vector<Duration> gaps) {
  std::ranges::sort(gaps);
  const auto at = [&gaps](double quantile) {
    const auto index = static_cast<std::size_t>(quantile * static_cast<double>(gaps.size() - 1));
    return ToSeconds(gaps[index]) * 1000;
  };
  std::array<char, 64> text = {};
  std::snprintf(text.data(), text.size(), "%.1f | %.1f | %.1f", at(0.5), at(0.99), at(1));
  return text.data();
}

int Run(const Flags& flags) {
  auto opened = client::Client::Open({.endpoints = flags.endpoints});
  if (!opened.ok()) {
    std::fprintf(stderr, "error: %s\n", opened.status().ToString().c_str());
    return 1;
  }
  client::Client& client = *opened.value();
  const posix::PosixClock clock;
  std::vector<Duration> split, baseline;
  {
    Writers writers(client.raw(), flags.writers);
    for (int position = 1; position <= flags.splits; ++position) {
      writers.MoveTo(position);
      std::this_thread::sleep_for(kSettleTime);
      writers.TakeGap();
      const Instant begin = clock.Now();
      if (const Status status = SplitAt(client, Writers::KeyAt(position)); !status.ok()) {
        std::fprintf(stderr, "error: split %d: %s\n", position, status.ToString().c_str());
        return 1;
      }
      std::this_thread::sleep_for(kSettleTime);
      split.push_back(writers.TakeGap());
      std::this_thread::sleep_for(clock.Now() - begin);
      baseline.push_back(writers.TakeGap());
    }
  }
  std::printf("| write gap, ms | median | p99 | max |\n|---|---|---|---|\n");
  std::printf("| around a split (%d) | %s |\n", flags.splits,
              FormatPercentiles(std::move(split)).c_str());
  std::printf("| same duration without a split | %s |\n",
              FormatPercentiles(std::move(baseline)).c_str());
  return 0;
}

}  // namespace
}  // namespace rutile::bench

int main(int argc, char** argv) {
  CLI::App app("Measure how long a split blocks writes to a region");
  rutile::bench::Flags flags;
  app.add_option("--endpoint", flags.endpoints, "Nodes of the cluster: host:port,...")
      ->delimiter(',');
  app.add_option("--splits", flags.splits, "Number of splits")->check(CLI::PositiveNumber);
  app.add_option("--writers", flags.writers, "Number of writers on each side of the split key")
      ->check(CLI::PositiveNumber);
  CLI11_PARSE(app, argc, argv);
  return rutile::bench::Run(flags);
}
