#include "sim/faults/redundancy.h"

#include <gtest/gtest.h>

#include "codec/keys.h"
#include "sim/faults/nemesis.h"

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

}  // namespace
}  // namespace rutile::sim
