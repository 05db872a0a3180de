// Tests that the queues of pending requests are bounded and do not leak.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <variant>
#include <vector>

#include "sim/cluster/cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using ::testing::AllOf;
using ::testing::Each;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

// The results of the requests of one kind.
struct Outcomes {
  std::size_t served = 0;
  std::size_t others = 0;  // Errors other than ServerIsBusy.
  std::vector<std::string> busy = {};
};

class BoundsTest : public ::testing::Test {
 protected:
  void StartCluster(const store::ReplicaOptions& replica, std::size_t nodes = 3) {
    Cluster::Options options;
    options.machines.resize(nodes);
    options.wal.segment_bytes = 1 << 16;
    options.replica = replica;
    cluster_ = std::make_unique<Cluster>(world_, options);
    for (std::size_t i = 0; i < nodes; ++i) cluster_->Start(i);
    ASSERT_TRUE(world_.RunUntil(
        [this] {
          for (std::size_t i = 0; i < cluster_->size(); ++i) {
            if (!cluster_->is_up(i)) continue;
            if (!cluster_->node(i)->store().GetLeaseState(store::kFirstUserRegion)->is_leader)
              continue;
            leader_ = i;
            return true;
          }
          return false;
        },
        Seconds(20)));
    world_.RunFor(Seconds(1));
  }

  void IsolateLeader() {
    for (std::size_t i = 0; i < cluster_->size(); ++i) {
      if (i != leader_)
        cluster_->network().Partition({cluster_->store(leader_)}, {cluster_->store(i)});
    }
  }

  template <class T>
  kv::RawDone<T> RecordInto(Outcomes& outcomes) {
    return [&outcomes](kv::RawReply<T> reply) {
      const auto* error = std::get_if<store::RegionError>(&reply);
      if (std::holds_alternative<T>(reply)) {
        ++outcomes.served;
      } else if (error != nullptr && std::holds_alternative<store::ServerIsBusy>(*error)) {
        EXPECT_GT(std::get<store::ServerIsBusy>(*error).backoff, Duration(0));
        outcomes.busy.push_back(ToString(*error));
      } else {
        ++outcomes.others;
      }
    };
  }
  void Put(std::size_t bytes, Outcomes& outcomes) {
    cluster_->requests(leader_).Post([this, bytes, &outcomes] {
      cluster_->node(leader_)->raw().Put({.region = store::kFirstUserRegion},
                                         {{.key = "k", .value = std::string(bytes, 'v')}},
                                         RecordInto<kv::Done>(outcomes));
    });
  }
  void Get(Outcomes& outcomes) {
    cluster_->requests(leader_).Post([this, &outcomes] {
      cluster_->node(leader_)->raw().Get({.region = store::kFirstUserRegion}, "k",
                                         RecordInto<std::optional<std::string>>(outcomes));
    });
  }
  store::ReplicaStatus Status() {
    store::ReplicaStatus status;
    cluster_->node(leader_)->store().CollectStatus(
        [&](const std::vector<store::ReplicaStatus>& replicas) { status = replicas.back(); });
    world_.RunFor(Milliseconds(10));
    return status;
  }
  void ExpectNothingWaits() {
    const store::ReplicaStatus status = Status();
    EXPECT_EQ(status.waiting_writes, 0u);
    EXPECT_EQ(status.waiting_write_bytes, 0u);
    EXPECT_EQ(status.waiting_reads, 0u);
  }

  World world_{1};
  std::unique_ptr<Cluster> cluster_;
  std::size_t leader_ = 0;
};

// Without a quorum nothing commits. Pending reads fail when the leader steps down, and pending
// writes when it learns their outcome.
TEST_F(BoundsTest, UndecidedWritesAndReads) {
  StartCluster({.lease_reads = false, .max_waiting_writes = 5, .max_waiting_reads = 4});
  IsolateLeader();
  Outcomes writes, reads;
  for (int i = 0; i < 8; ++i) Put(10, writes);
  for (int i = 0; i < 7; ++i) Get(reads);
  world_.RunFor(Milliseconds(20));
  EXPECT_THAT(writes.busy, AllOf(SizeIs(3), Each(HasSubstr("too many writes wait"))));
  EXPECT_THAT(reads.busy, AllOf(SizeIs(3), Each(HasSubstr("too many reads wait"))));
  const store::ReplicaStatus status = Status();
  EXPECT_EQ(status.waiting_writes, 5u);
  EXPECT_GT(status.waiting_write_bytes, 50u);
  EXPECT_EQ(status.waiting_reads, 4u);

  world_.RunFor(Seconds(5));
  EXPECT_EQ(writes.others, 0u);
  EXPECT_EQ(reads.others, 4u);
  EXPECT_EQ(Status().waiting_writes, 5u);
  cluster_->network().HealAll();
  world_.RunFor(Seconds(2));
  EXPECT_EQ(writes.others, 5u);
  ExpectNothingWaits();
}

// The request must fail, so that the client can retry on another node.
TEST_F(BoundsTest, PendingTsoRequestsFailWhenTheLeaderStepsDown) {
  StartCluster({});
  for (std::size_t i = 0; i < cluster_->size(); ++i) {
    if (cluster_->node(i)->store().GetLeaseState(store::kPlacementRegion)->is_leader) leader_ = i;
  }
  // Wait until the next timestamp requires persisting a new TSO bound, which needs a quorum.
  world_.RunFor(Seconds(10));
  IsolateLeader();
  std::string result = "waits";
  cluster_->node(leader_)->placement().tso().GetTimestamps(
      1, [&](const Result<placement::Timestamp>& timestamp) {
        result = timestamp.ok() ? "granted" : timestamp.status().ToString();
      });
  world_.RunFor(Milliseconds(100));
  EXPECT_EQ(result, "waits");
  world_.RunFor(Seconds(2));
  EXPECT_THAT(result, HasSubstr("not leader of placement"));
}

TEST_F(BoundsTest, PendingWriteBytesAreLimitedPerRegion) {
  StartCluster({.max_waiting_write_bytes = 1000});
  IsolateLeader();
  Outcomes writes;
  for (int i = 0; i < 5; ++i) Put(400, writes);
  world_.RunFor(Milliseconds(20));
  EXPECT_THAT(writes.busy, AllOf(SizeIs(3), Each(HasSubstr("bytes wait in the region"))));
}

TEST_F(BoundsTest, LogMemoryIsLimitedPerNode) {
  StartCluster({.log_memory_bytes = 1300});  // The placement group uses a little of the quota.
  IsolateLeader();
  Outcomes writes;
  for (int i = 0; i < 5; ++i) Put(400, writes);
  world_.RunFor(Milliseconds(20));
  EXPECT_THAT(writes.busy, AllOf(SizeIs(3), Each(HasSubstr("log's memory on this node is full"))));
}

// Each completed write frees its slot, so later writes succeed although some are rejected.
TEST_F(BoundsTest, ManyRequestsPassThroughASmallQueue) {
  StartCluster({.max_waiting_writes = 2, .max_waiting_write_bytes = 1000});
  Outcomes writes;
  for (int i = 0; i < 200; ++i) {
    for (int j = 0; j < 3; ++j) Put(100, writes);
    world_.RunFor(Milliseconds(50));
  }
  EXPECT_EQ(writes.served + writes.busy.size(), 600u);
  EXPECT_GE(writes.served, 400u);
  EXPECT_THAT(writes.busy, testing::Not(IsEmpty()));
  ExpectNothingWaits();
}

}  // namespace
}  // namespace rutile::sim
