// Tests entries above kLargeEntryBytes on whole clusters, with slow disks, slow links and crashes.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/entry_limits.h"
#include "client/raw_client.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

class LargeRows : public ::testing::Test {
 protected:
  using Outcome = std::shared_ptr<std::optional<Status>>;

  LargeRows() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    world_.RunFor(Seconds(10));
    EXPECT_TRUE(Succeeds(Put("first", "v")));
    for (std::size_t node = 0; node < cluster_.size(); ++node) {
      if (ReplicaOn(node).role == raft::Role::kLeader) leader_ = node;
    }
    term_ = ReplicaOn(leader_).term;
  }
  void TearDown() override { EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty()); }

  Outcome Put(std::string key, std::string value) {
    auto outcome = std::make_shared<std::optional<Status>>();
    client_.Put(std::move(key), std::move(value), 0,
                [outcome](Status status) { *outcome = std::move(status); });
    return outcome;
  }
  bool Succeeds(const Outcome& outcome) {
    return world_.RunUntil([&] { return outcome->has_value(); }, Seconds(60)) && (*outcome)->ok();
  }
  bool ReadsRow() {
    std::optional<bool> is_equal;
    client_.Get("row", [&](const Result<std::optional<std::string>>& value) {
      is_equal = value.ok() && value.value() == row_;
    });
    world_.RunUntil([&] { return is_equal.has_value(); }, Seconds(60));
    return is_equal.value_or(false);
  }
  store::ReplicaStatus ReplicaOn(std::size_t node) {
    std::optional<store::ReplicaStatus> found;
    cluster_.node(node)->store().CollectStatus(
        store::kFirstUserRegion,
        [&](std::optional<store::ReplicaStatus> status) { found = std::move(status); });
    world_.RunUntil([&] { return found.has_value(); }, Seconds(5));
    return found.value();
  }

  const std::string row_ = std::string(kLargeEntryBytes + 1, 'v');
  World world_{1};
  Cluster cluster_{world_,
                   {.machines = std::vector<Machine::Options>(3),
                    .replica = {.max_entry_bytes = kEntryCeilingBytes}}};
  ClientNetwork network_{world_, cluster_, Microseconds(100)};
  client::RawClient client_{{.endpoints = network_.Endpoints(0)},
                            network_.Connector([](StoreId) {}),
                            network_.clock(),
                            network_.executor()};
  std::size_t leader_ = 0;
  Term term_;
};

TEST_F(LargeRows, TheTimeToWriteOneIsNoSlowDiskButALongerStallIs) {
  cluster_.machine(leader_).disk().StallFor(Seconds(30));
  ASSERT_TRUE(Succeeds(Put("row", row_)));
  ASSERT_TRUE(Succeeds(Put("behind it", "v")));
  world_.RunFor(Milliseconds(1800));
  EXPECT_EQ(ReplicaOn(leader_).term, term_);
  world_.RunFor(Seconds(8));
  EXPECT_GT(ReplicaOn(leader_).term, term_);
}

TEST_F(LargeRows, TheTimeToWriteAnAlmostLargeOneIsNoSlowDisk) {
  cluster_.machine(leader_).disk().StallFor(Milliseconds(1500));
  ASSERT_TRUE(Succeeds(Put("row", row_.substr(0, kLargeEntryBytes * 3 / 4))));
  world_.RunFor(Seconds(8));
  EXPECT_EQ(ReplicaOn(leader_).term, term_);
}

TEST_F(LargeRows, OneReachesALaggingFollowerWithoutAnElectionAndSurvivesAPowerCut) {
  const std::size_t follower = (leader_ + 1) % cluster_.size();
  cluster_.Kill(follower);
  cluster_.network().SetAllLinks({.bytes_per_second = kLargeEntryBytes / 2});
  const Outcome large = Put("row", row_), small = Put("small", "v");
  ASSERT_TRUE(Succeeds(large) && Succeeds(small));
  world_.RunFor(Seconds(3));
  cluster_.Start(follower);
  world_.RunFor(Seconds(8));
  EXPECT_EQ(ReplicaOn(follower).applied, ReplicaOn(leader_).applied);
  EXPECT_EQ(ReplicaOn(leader_).term, term_);

  for (std::size_t node = 0; node < cluster_.size(); ++node) {
    cluster_.CutPower(node);
    if (node != leader_) cluster_.Start(node);
  }
  world_.RunFor(Seconds(5));
  EXPECT_TRUE(ReadsRow());
}

}  // namespace
}  // namespace rutile::sim
