#include "schedule/balance/move_step.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <initializer_list>
#include <string>

namespace rutile::schedule {
namespace {

// Store N has peer N, and peer 1 leads.
class MoveStepTest : public ::testing::Test {
 protected:
  MoveStepTest() {
    for (std::uint64_t id = 1; id <= 5; ++id) stores_.up.emplace(id);
    stores_.live = stores_.expected = stores_.up;
  }

  // Describes the next step of `move` in a region with these voters and learners.
  std::string Next(const placement::Move& move, std::initializer_list<std::uint64_t> voters,
                   std::initializer_list<std::uint64_t> learners = {}) const {
    placement::Route route;
    for (const std::uint64_t id : voters) {
      route.region.peers.push_back({.id = PeerId(id), .store = StoreId(id)});
    }
    for (const std::uint64_t id : learners) {
      route.region.peers.push_back(
          {.id = PeerId(id), .store = StoreId(id), .role = store::PeerRole::kLearner});
    }
    route.leader = route.region.peers.front();
    bool is_done = false;
    const std::optional<OperatorStep> step = NextStep(route, move, stores_, &is_done);
    if (!step) return is_done ? "done" : "wait";
    std::string text = step->leader.IsZero() ? "" : "transfer to " + ToString(step->leader);
    for (const store::MemberStep& change : step->changes) {
      text += (text.empty() ? "" : ", ") + ToString(change);
    }
    return text;
  }

  static placement::Move ReplaceBy4(std::uint64_t from) {
    return {.from = StoreId(from), .to = StoreId(4), .peer = PeerId(4)};
  }
  static placement::Move Remove(std::uint64_t from) {
    return {.kind = placement::OperatorKind::kRemove, .from = StoreId(from)};
  }

  UsableStores stores_{.wanted_voters = 3};
};

TEST_F(MoveStepTest, AReplicaIsRemovedInTheStepThatPromotesItsSuccessor) {
  EXPECT_EQ(Next(ReplaceBy4(2), {1, 2, 3}), "learner 4 on store 4");
  EXPECT_EQ(Next(ReplaceBy4(2), {1, 2, 3}, {4}), "promote 4, remove 2");
  EXPECT_EQ(Next(ReplaceBy4(2), {1, 3, 4}), "done");
  EXPECT_EQ(Next(ReplaceBy4(1), {1, 2, 3}, {4}), "transfer to 3");
}

TEST_F(MoveStepTest, AMoveIsCanceledIfItsSourceMustStay) {
  stores_.keeps_source = true;
  EXPECT_EQ(Next(ReplaceBy4(2), {1, 2, 3}), "done");
  EXPECT_EQ(Next(ReplaceBy4(2), {1, 2, 3}, {4}), "remove 4");
  EXPECT_EQ(Next(ReplaceBy4(1), {1, 2, 3, 4}), "done");
  EXPECT_EQ(Next(Remove(4), {1, 2, 3, 4}), "done");
}

TEST_F(MoveStepTest, AMoveCanEndWithALearner) {
  placement::Move move = ReplaceBy4(3);
  move.kind = placement::OperatorKind::kDemote;
  EXPECT_EQ(Next(move, {1, 2, 3}, {4}), "promote 4, demote 3");
  EXPECT_EQ(Next(move, {1, 2, 4}, {3}), "done");
  move.kind = placement::OperatorKind::kAddLearner;
  EXPECT_EQ(Next(move, {1, 2}, {3}), "learner 4 on store 4");
  EXPECT_EQ(Next(move, {1, 2}, {3, 4}), "wait");
  EXPECT_EQ(Next(move, {1, 2}, {4}), "wait");
  stores_.expected.erase(StoreId(4));
  EXPECT_EQ(Next(move, {1, 2}, {3, 4}), "remove 4");
  EXPECT_EQ(Next(move, {1, 2}, {3}), "done");
}

TEST_F(MoveStepTest, ALeaderThatARuleHasChosenHandsOverToItsSuccessor) {
  stores_.prefers_leaders = true;
  EXPECT_EQ(Next(ReplaceBy4(1), {1, 2, 3}, {4}), "promote 4");
  EXPECT_EQ(Next(ReplaceBy4(1), {1, 4, 2, 3}), "transfer to 4");
}

TEST_F(MoveStepTest, AMoveOnlyAddsIfTheRegionHasLostAVoterMeanwhile) {
  for (const std::uint64_t from : {1u, 2u}) {
    EXPECT_EQ(Next(ReplaceBy4(from), {1, 2}, {3, 4}), "promote 4");
    EXPECT_EQ(Next(ReplaceBy4(from), {1, 2, 4}, {3}), "done");
  }
}

TEST_F(MoveStepTest, AVoterThatIsNoLongerSurplusStays) {
  EXPECT_EQ(Next(Remove(2), {1, 2, 3, 4}), "remove 2");
  EXPECT_EQ(Next(Remove(2), {1, 2, 3}), "done");
}

TEST_F(MoveStepTest, AnUnderReplicatedRegionNeedsNeitherLearnersNorVotersThatAreDown) {
  stores_.wanted_voters = 5;
  EXPECT_EQ(Next(Remove(4), {1, 2, 3}, {4}), "remove 4");
  stores_.up.erase(StoreId(2));
  EXPECT_EQ(Next(ReplaceBy4(2), {1, 2, 3}, {4}), "promote 4, remove 2");
}

TEST_F(MoveStepTest, LeadershipGoesToTheNewReplicaIfNoOtherVoterIsInService) {
  stores_.live = {StoreId(1), StoreId(4)};
  EXPECT_EQ(Next(ReplaceBy4(1), {1, 2, 3}, {4}), "promote 4");
  EXPECT_EQ(Next(ReplaceBy4(1), {1, 2, 3, 4}), "transfer to 4");
}

TEST_F(MoveStepTest, LeadershipNeverGoesToAStoreThatIsDown) {
  stores_.live = {StoreId(1)};
  stores_.up = {StoreId(1), StoreId(3)};
  EXPECT_EQ(Next(Remove(1), {1, 2, 3, 4}), "transfer to 3");
  stores_.up = stores_.live;
  EXPECT_EQ(Next(Remove(1), {1, 2, 3, 4}), "done");
}

TEST_F(MoveStepTest, AMoveEndsIfItsPeerIdHasBeenOvertaken) {
  EXPECT_EQ(Next(ReplaceBy4(2), {1, 2, 3}, {5}), "done");
}

}  // namespace
}  // namespace rutile::schedule
