// Tests GroupBucket against a model of the controller that TiDB embeds. The bounds on waits were
// measured with that controller and PD.

#include "admission/group_bucket.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace rutile::admission {
namespace {

constexpr double kGroupRate = 1000;
constexpr double kStepSeconds = 0.01;
constexpr double kNever = 1e9;

// A TiDB server that runs one statement at a time. Times are in seconds.
class ModelServer {
 public:
  ModelServer(std::uint64_t id, double now) : id_(id), next_tick_(now + 1), averaged_at_(now) {}

  // Makes the server run statements of `units`, at most one in each `interval`.
  void SetLoad(double units, double interval) {
    load_ = units;
    interval_ = interval;
  }
  void Start(double units) {
    pending_ = units;
    consumed_ += units;
    attempts_ = 0;
  }
  bool is_busy() const { return pending_ > 0; }
  bool is_throttled() const { return trickle_end_ > 0; }
  double finished() const { return finished_; }
  int failures() const { return failures_; }

  // `bucket` is null while placement has no leader.
  void Step(GroupBucket* bucket, double now) {
    tokens_ = std::min(tokens_ + rate_ * kStepSeconds, burst_);
    if (now >= arm_at_) {
      threshold_ = 1;
      arm_at_ = kNever;
    }
    const bool was_low = is_low_;
    do {
      if (!is_busy() && load_ > 0 && now >= next_statement_) {
        Start(load_);
        next_statement_ = now + interval_;
      }
    } while (is_busy() && Advance(now) && !is_low_);

    const bool is_tick = now >= next_tick_;
    if (is_tick) next_tick_ += 1;
    if (!is_tick && is_low_ == was_low) return;
    if (now > averaged_at_) {
      average_ = (average_ + (consumed_ - averaged_) / (now - averaged_at_)) / 2;
      averaged_ = consumed_;
      averaged_at_ = now;
    }
    const double silence = now - asked_at_;
    const bool is_due = silence >= 20 || (silence >= 4.5 && consumed_ - reported_ >= 100);
    if (bucket != nullptr && (is_low_ || IsBelowThreshold() || is_due)) Ask(*bucket, now);
  }

 private:
  bool IsBelowThreshold() const { return threshold_ > 0 && tokens_ < threshold_; }

  // Returns whether the statement has finished.
  bool Advance(double now) {
    if (!wakes_at_) {
      const double lack = std::max(pending_ - tokens_, 0.0);
      if (lack > 30 * rate_) {
        is_low_ = is_low_ || attempts_ < 3;
        if (++attempts_ * kStepSeconds < 1) return false;
        consumed_ -= pending_;
        pending_ = 0;
        ++failures_;
        return false;
      }
      wakes_at_ = lack > 0 ? now + lack / rate_ : now;
      tokens_ -= pending_;
      is_low_ = is_low_ || IsBelowThreshold();
    }
    if (now < *wakes_at_) return false;
    wakes_at_.reset();
    finished_ += pending_;
    pending_ = 0;
    return true;
  }

  void Ask(GroupBucket& bucket, double now) {
    const GroupBucket::Grant grant =
        bucket.Acquire({.rate = kGroupRate, .capacity = kGroupRate},
                       {.client = id_,
                        .wanted = std::max(5.5 * average_ - tokens_, 0.0),
                        .consumed = std::max(consumed_ - reported_, 0.0),
                        .period = Seconds(5)},
                       Instant() + Milliseconds(static_cast<std::int64_t>(1000 * now)));
    reported_ = std::max(reported_, consumed_);
    asked_at_ = now;
    const double granted = grant.tokens + rate_ * std::max(trickle_end_ - now, 0.0);
    const double trickle = ToSeconds(grant.trickle);
    burst_ = grant.capacity;
    is_low_ = false;
    if (trickle > 0) {
      rate_ = granted / trickle;
      threshold_ = 0;
      trickle_end_ = now + trickle;
      arm_at_ = trickle_end_ - 1.25;
    } else {
      rate_ = grant.fill_rate;
      tokens_ += granted;
      threshold_ = std::min(tokens_, 5 * average_) / 10;
      trickle_end_ = 0;
      arm_at_ = kNever;
    }
  }

  std::uint64_t id_;
  double load_ = 0, interval_ = 0, next_statement_ = 0;
  // The running statement.
  double pending_ = 0;
  int attempts_ = 0;
  std::optional<double> wakes_at_;
  // The local bucket, which asks for tokens once it is below the threshold.
  double tokens_ = kGroupRate, rate_ = 0, burst_ = kNever, threshold_ = 0.8 * kGroupRate;
  bool is_low_ = false;
  double trickle_end_ = 0, arm_at_ = kNever;
  // The consumption, and its moving average.
  double consumed_ = 0, reported_ = 0, asked_at_ = -20, next_tick_;
  double average_ = 0, averaged_ = 0, averaged_at_;
  double finished_ = 0;
  int failures_ = 0;
};

struct ModelGroup {
  // Each server uses five units a second, and has its own phase.
  explicit ModelGroup(std::size_t count) {
    servers.reserve(count + 1);
    for (std::size_t i = 0; i < count; ++i) {
      servers.emplace_back(i, -0.11 * static_cast<double>(i % 9)).SetLoad(5, 1);
    }
  }
  void Step() {
    now += kStepSeconds;
    for (ModelServer& server : servers) server.Step(bucket ? &*bucket : nullptr, now);
  }
  // Returns the units per second of the statements that finish meanwhile.
  double Run(double seconds) {
    double units = 0;
    for (const ModelServer& server : servers) units -= server.finished();
    for (const double end = now + seconds; now < end;) Step();
    for (const ModelServer& server : servers) units += server.finished();
    return units / seconds;
  }
  // Runs one statement, and returns how long it has waited.
  double Wait(std::size_t index, double units) {
    ModelServer& server = servers[index];
    while (server.is_busy()) Step();
    const double began = now, before = server.finished();
    server.Start(units);
    while (server.finished() == before && server.failures() == 0) Step();
    EXPECT_EQ(server.failures(), 0);
    return now - began;
  }

  std::optional<GroupBucket> bucket{std::in_place, /*is_new=*/true};
  std::vector<ModelServer> servers;
  double now = 0;
};

TEST(GroupBucket, AStatementInAnIdleGroupWaitsNoLongerThanUnderPd) {
  for (const std::size_t count : {1U, 4U, 8U, 64U}) {
    for (const auto& [units, bound] : {std::pair(900, 0.1), {3000, 1.9}, {20'000, 16.0}}) {
      ModelGroup group(count);
      group.Run(30.5);
      EXPECT_FALSE(group.servers[0].is_throttled());
      EXPECT_LE(group.Wait(0, units), bound) << count << " servers, " << units << " units";
    }
  }
}

TEST(GroupBucket, StatementsOnEachServerInTurnWaitNoLongerThanUnderPd) {
  for (const std::size_t count : {4U, 8U}) {
    for (const double pause : {0.0, 0.5, 1.0, 3.0}) {
      ModelGroup group(count);
      group.Run(30.5);
      double waited = 0;
      for (std::size_t i = 0; i < 100; ++i) {
        waited += group.Wait(i % count, 900);
        if (pause > 0) group.Run(pause);
        EXPECT_LE(waited / static_cast<double>(i + 1), count == 4 ? 1.4 : 2.0)
            << count << " servers, pause " << pause;
      }
    }
  }
}

TEST(GroupBucket, ALargeStatementPassesASaturatedServerWhichRepaysIt) {
  for (const bool is_new_server : {false, true}) {
    ModelGroup group(2);
    group.servers[1].SetLoad(5, 0);
    group.Run(30.5);
    const double began = group.now, before = group.servers[1].finished();
    if (is_new_server) group.servers.emplace_back(2, group.now);
    EXPECT_LE(group.Wait(is_new_server ? 2 : 0, 20'000), 27);
    group.Run(began + 100 - group.now);
    EXPECT_NEAR(group.servers[1].finished() - before, 80'000, 4000) << is_new_server;
  }
}

TEST(GroupBucket, OnlyANewGroupHasInitialTokens) {
  for (const bool is_new : {true, false}) {
    ModelGroup group(1);
    group.bucket.emplace(is_new);
    EXPECT_NEAR(group.Wait(0, 20'000), is_new ? 0 : 16, 0.5);
    EXPECT_GT(group.Wait(0, 5000), 3);
  }
}

TEST(GroupBucket, SaturatedServersShareTheRate) {
  for (const std::size_t count : {1U, 2U, 8U}) {
    // The servers run small statements without a pause, at a high rate, or large ones.
    for (const auto& [units, interval] :
         {std::pair(5, 0.0), {22, 0.015}, {300, 0.0}, {2000, 0.0}}) {
      SCOPED_TRACE(testing::Message() << count << " servers, " << units << " units");
      ModelGroup group(count);
      group.Run(30);
      for (ModelServer& server : group.servers) server.SetLoad(units, interval);
      // Servers whose buckets do not run low are noticed only by their periodic reports.
      const bool is_noticed_late = interval > 0 || units > 1000;
      const double first = group.Run(60);
      EXPECT_NEAR(first, kGroupRate, (is_noticed_late ? 0.25 : 0.1) * kGroupRate);
      EXPECT_NEAR((first + 10 * group.Run(600)) / 11, kGroupRate, 0.02 * kGroupRate);
      const double equal = 660 * kGroupRate / static_cast<double>(count);
      for (const ModelServer& server : group.servers) {
        EXPECT_NEAR(server.finished(), equal, 0.15 * equal);
        EXPECT_EQ(server.failures(), 0);
      }
    }
  }
}

TEST(GroupBucket, AModestServerGetsAllThatItWantsBesideASaturatedOne) {
  ModelGroup group(2);
  group.servers[0].SetLoad(20, 0.095);
  group.servers[1].SetLoad(5, 0);
  EXPECT_NEAR(group.Run(100), kGroupRate, 0.05 * kGroupRate);
  EXPECT_NEAR(group.servers[0].finished(), 20'000, 500);
  EXPECT_FALSE(group.servers[0].is_throttled());
}

TEST(GroupBucket, ServersKeepTheRateThroughAFailover) {
  for (const std::size_t count : {2U, 8U}) {
    ModelGroup group(count);
    for (ModelServer& server : group.servers) server.SetLoad(5, 0);
    group.Run(30);
    group.bucket.reset();
    EXPECT_NEAR(group.Run(10), kGroupRate, 0.15 * kGroupRate) << count;
    group.bucket.emplace(/*is_new=*/false);
    EXPECT_NEAR(group.Run(40), kGroupRate, 0.05 * kGroupRate) << count;
  }
}

}  // namespace
}  // namespace rutile::admission
