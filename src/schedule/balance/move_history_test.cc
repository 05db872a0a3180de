#include "schedule/balance/move_history.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>

namespace rutile::schedule {
namespace {

// Region 2 has the keys from "d" to "m", and a move gives it peer 1000 on store 4.
class MoveHistoryTest : public ::testing::Test {
 protected:
  MoveHistoryTest() { Observe(/*is_running=*/true, Seconds(1)); }

  void Observe(bool is_running, Duration at) {
    std::map<RegionId, placement::Move> moves;
    if (is_running) moves[RegionId(2)] = {.to = StoreId(4), .peer = PeerId(1000)};
    history_.Observe(
        moves,
        [](RegionId id) {
          return placement::Route{.region = {.id = id, .start_key = "d", .end_key = "m"}};
        },
        Instant(at));
  }
  bool IsOrphan(std::uint64_t id, const std::string& start, std::uint64_t learner,
                std::uint64_t on = 4) const {
    store::Region region{.id = RegionId(id), .start_key = start};
    region.peers = {
        {.id = PeerId(id + 1), .store = StoreId(1)},
        {.id = PeerId(learner), .store = StoreId(on), .role = store::PeerRole::kLearner}};
    return history_.FindOrphan(region) == PeerId(learner);
  }

  MoveHistory history_;
};

TEST_F(MoveHistoryTest, ALearnerIsAnOrphanOnceItsMoveHasEnded) {
  EXPECT_FALSE(IsOrphan(2, "d", 1000));
  EXPECT_EQ(history_.Ages(Instant(Seconds(31))).at(RegionId(2)), Seconds(30));
  Observe(/*is_running=*/false, Seconds(40));
  EXPECT_TRUE(IsOrphan(2, "d", 1000));
  EXPECT_TRUE(history_.Ages(Instant(Seconds(41))).empty());
}

TEST_F(MoveHistoryTest, ACopyThatASplitHasMadeIsAnOrphan) {
  EXPECT_TRUE(IsOrphan(1010, "d", 1012));
  EXPECT_FALSE(IsOrphan(1010, "p", 1012)) << "it was split from another region";
}

TEST_F(MoveHistoryTest, ManuallyAddedLearnerIsNotAnOrphan) {
  Observe(/*is_running=*/false, Seconds(2));
  EXPECT_FALSE(IsOrphan(2, "d", 1001));
  EXPECT_FALSE(IsOrphan(1010, "d", 1020));
  EXPECT_FALSE(IsOrphan(1010, "d", 1012, /*on=*/5));
}

TEST_F(MoveHistoryTest, EndedMovesAreForgotten) {
  Observe(/*is_running=*/false, Seconds(2));
  Observe(/*is_running=*/false, Seconds(3) + MoveHistory::kRetention);
  EXPECT_FALSE(IsOrphan(1010, "d", 1012));
}

}  // namespace
}  // namespace rutile::schedule
