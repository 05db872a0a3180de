#include "sim/faults/redundancy.h"

#include <gtest/gtest.h>

#include <string>

#include "base/random.h"
#include "codec/keys.h"
#include "sim/faults/nemesis.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// Three nodes, of which only the first two have a replica of the user region.
class RedundancyTest : public ::testing::Test {
 protected:
  RedundancyTest() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    world_.RunFor(Seconds(3));
  }
  void Damage(std::size_t node) {
    cluster_.Kill(node);
    cluster_.DamageSst(node, {.first = codec::DataKey("a"), .last = codec::DataKey("b")});
    cluster_.Start(node);
  }
  void LoseKeys(std::size_t node) {
    const engine::UnreadableRange lost{.begin = codec::DataKey("a"), .end = codec::DataKey("b")};
    // A node offers only a const engine, because no part of it writes behind Raft's back.
    ASSERT_TRUE(const_cast<engine::KvEngine&>(cluster_.node(node)->engine()).MarkLost(lost).ok());
  }
  // Writes twice as much as the log's size limit. Returns how far node 0 has compacted its log.
  Index OverflowLog() {
    SeededRandom random(1);
    for (int i = 0; i < 200; ++i) {
      std::string value(10'000, '\0');
      for (char& byte : value) byte = static_cast<char>(random.Next());
      for (const std::size_t node : {0U, 1U}) {  // One of them is the leader.
        cluster_.requests(node).Post([this, node, value] {
          cluster_.node(node)->raw().Put({.region = store::kFirstUserRegion},
                                         {{.key = "k", .value = value}}, [](const auto&) {});
        });
      }
      world_.RunFor(Milliseconds(50));
    }
    Index base;
    cluster_.node(0)->store().CollectStatus(
        store::kFirstUserRegion, [&](const auto& status) { base = status.value().base; });
    world_.RunFor(Seconds(1));
    return base;
  }

  World world_{1};
  Cluster cluster_{world_,
                   {.machines = std::vector<Machine::Options>(3),
                    .replicas = 2,
                    .wal = {.segment_bytes = 1 << 16}}};
  Redundancy redundancy_{world_, cluster_};
  Nemesis nemesis_{world_, cluster_, {}, {}};
};

TEST_F(RedundancyTest, OneOfTwoVotersIsSpared) {
  nemesis_.SetExpendable({1});
  nemesis_.Stop({1});
  EXPECT_TRUE(cluster_.is_up(1));
}

TEST_F(RedundancyTest, OneOfThreeVotersIsKilled) {
  nemesis_.SetExpendable({2});
  nemesis_.Stop({2});
  EXPECT_FALSE(cluster_.is_up(2));
}

TEST_F(RedundancyTest, OnlyTheLastCopyIsRestored) {
  redundancy_.ProtectLastCopies({});
  cluster_.network().Partition({StoreId(1)}, {StoreId(2), StoreId(3)});
  Damage(0);
  world_.RunFor(Seconds(40));
  EXPECT_EQ(cluster_.unrepaired_damage(0), 1u);
  Damage(1);
  world_.RunFor(Seconds(40));
  EXPECT_EQ(cluster_.unrepaired_damage(0) + cluster_.unrepaired_damage(1), 0u);
}

TEST_F(RedundancyTest, LogExceedsItsLimitWhileTwoNodesLackAKey) {
  redundancy_.LimitLosses({});
  LoseKeys(0);
  LoseKeys(1);
  world_.RunFor(Seconds(10));
  const Index base = OverflowLog();
  EXPECT_EQ(OverflowLog(), base);
  cluster_.KeepDamagedLogsIf([] { return false; });
  EXPECT_GT(OverflowLog(), base);
}

TEST_F(RedundancyTest, ExpendableNodeCountsAsLackingEveryKey) {
  LoseKeys(0);
  redundancy_.LimitLosses({0});
  EXPECT_FALSE(redundancy_.LacksKeyTwice());
  redundancy_.LimitLosses({1});
  EXPECT_TRUE(redundancy_.LacksKeyTwice());
}

}  // namespace
}  // namespace rutile::sim
