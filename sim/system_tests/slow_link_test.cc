// Tests clusters and clients with default settings on links of 1 Mbit/s.

#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/raw_client.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

class SlowLink : public ::testing::Test {
 protected:
  using Pairs = std::vector<client::RawClient::Pair>;
  static constexpr std::size_t kBytesPerSecond = 125'000;

  // Delays each request by its transfer time while `is_client_slow_` is set.
  class SlowChannel final : public client::Channel {
   public:
    SlowChannel(SlowLink& test, std::unique_ptr<Channel> inner)
        : test_(test), inner_(std::move(inner)) {}
    void Call(std::string method, std::string request, Duration timeout, Callback done) override {
      if (method.ends_with("RawBatchPut")) test_.batches_.push_back(request.size());
      const Duration time = test_.is_client_slow_ ? TimeFor(request.size()) : Duration();
      test_.world_.After(time, [this, time, timeout, method = std::move(method),
                                request = std::move(request), done = std::move(done)] {
        transfer_time_ += time;
        inner_->Call(method, request, timeout, done);
      });
    }
    Duration transfer_time() const override { return transfer_time_; }

   private:
    SlowLink& test_;
    const std::unique_ptr<Channel> inner_;
    Duration transfer_time_ = {};
  };

  SlowLink() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    world_.RunFor(Seconds(5));
    Connect({});
    EXPECT_TRUE(Put(1, 1).ok());
  }
  void TearDown() override { EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty()); }

  static Duration TimeFor(std::size_t bytes) {
    return Milliseconds(static_cast<std::int64_t>(bytes * 1000 / kBytesPerSecond));
  }
  void Connect(client::RawClientOptions options) {
    options.endpoints = network_.Endpoints(0);
    const auto connect = [this](const std::string& address) {
      return std::make_unique<SlowChannel>(*this, network_.Connector([](StoreId) {})(address));
    };
    clients_.push_back(std::make_unique<client::RawClient>(options, connect, network_.clock(),
                                                           network_.executor()));
  }
  Status Put(std::size_t count, std::size_t value_bytes) {
    Pairs pairs(count);
    for (auto& pair : pairs)
      pair = {fmt::format("k{:05}", next_key_++), std::string(value_bytes, 'v')};
    const auto result = std::make_shared<std::optional<Status>>();
    clients_.back()->BatchPut(std::move(pairs),
                              [result](Status status) { *result = std::move(status); });
    world_.RunUntil([&] { return result->has_value(); }, Seconds(120));
    return result->value_or(Status(Code::kInternal, "the batch has not ended"));
  }
  store::ReplicaStatus ReplicaOn(std::size_t node) {
    std::optional<store::ReplicaStatus> found;
    cluster_.node(node)->store().CollectStatus(
        store::kFirstUserRegion,
        [&](std::optional<store::ReplicaStatus> status) { found = std::move(status); });
    world_.RunUntil([&] { return found.has_value(); }, Seconds(5));
    return found.value();
  }
  std::size_t Leader() {
    for (std::size_t node = 1; node < cluster_.size(); ++node) {
      if (ReplicaOn(node).role == raft::Role::kLeader) return node;
    }
    return 0;
  }

  World world_{1};
  Cluster cluster_{world_, {.machines = std::vector<Machine::Options>(3)}};
  ClientNetwork network_{world_, cluster_, Microseconds(100)};
  std::vector<std::unique_ptr<client::RawClient>> clients_;
  bool is_client_slow_ = false;
  std::vector<std::size_t> batches_;  // The size of each request of a batch.
  int next_key_ = 0;
};

TEST_F(SlowLink, ALargeAppendDoesNotDeposeItsLeader) {
  const Term term = ReplicaOn(0).term;
  cluster_.network().SetAllLinks({.bytes_per_second = kBytesPerSecond});
  EXPECT_TRUE(Put(1, 4 * kBytesPerSecond).ok());
  world_.RunFor(Seconds(3));
  EXPECT_EQ(ReplicaOn(0).term, term);
}

TEST_F(SlowLink, AFollowerCatchesUpAtTheSpeedOfItsLink) {
  const std::size_t leader = Leader(), follower = (leader + 1) % cluster_.size();
  cluster_.Kill(follower);
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(Put(1, kBytesPerSecond).ok());
  cluster_.network().SetAllLinks({.bytes_per_second = kBytesPerSecond});
  cluster_.Start(follower);
  world_.RunFor(Seconds(25));
  EXPECT_EQ(ReplicaOn(follower).applied, ReplicaOn(leader).applied);
}

TEST_F(SlowLink, AdaptiveBatchesTakeASecondAndGrowAgain) {
  Connect({.adaptive_batches = true});
  is_client_slow_ = true;
  ASSERT_TRUE(Put(100, 10'000).ok());
  ASSERT_GT(batches_.size(), 4u);
  EXPECT_NEAR(ToSeconds(TimeFor(batches_[3])), 1.0, 0.2);
  is_client_slow_ = false;
  ASSERT_TRUE(Put(200, 10'000).ok());
  EXPECT_GT(std::ranges::max(batches_), 8 * kBytesPerSecond);
}

TEST_F(SlowLink, AnAtomicBatchStaysWholeAndIsRetriedAfterALongTransfer) {
  is_client_slow_ = true;
  batches_.clear();
  world_.After(Seconds(1), [this, leader = Leader()] { cluster_.Kill(leader); });
  EXPECT_TRUE(Put(12, kBytesPerSecond).ok());
  EXPECT_GT(batches_.size(), 1u);
  EXPECT_GT(std::ranges::min(batches_), 12 * kBytesPerSecond);
}

TEST_F(SlowLink, AClientLeavesAFrozenLeaderWithinFiveSeconds) {
  cluster_.machine(Leader()).Pause();
  const Duration began = world_.Now();
  EXPECT_TRUE(Put(1, 1).ok());
  EXPECT_LT(world_.Now() - began, Seconds(5));
}

}  // namespace
}  // namespace rutile::sim
