#include "placement/group/proposer.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

class ProposerTest : public PlacementFixture {
 protected:
  Proposer::Done Record() {
    return [this](const Result<std::string>& result) { status_ = result.status(); };
  }

  std::optional<Status> status_;
};

TEST_F(ProposerTest, AllocatedIdsDoNotOverlap) {
  std::vector<std::uint64_t> ids;
  const auto record = [&](const Result<std::uint64_t>& id) { ids.push_back(id.value()); };
  proposer_.NewIds(10, record);
  proposer_.NewIds(1, record);
  group_.CommitAll();
  EXPECT_THAT(ids, ::testing::ElementsAre(State::kFirstFreeId, State::kFirstFreeId + 10));
}

TEST_F(ProposerTest, RaisesTheClusterVersionBeforeACommandThatNeedsIt) {
  Report(1);
  proposer_.Execute(SetReplicas{5}, Record());
  ASSERT_EQ(group_.proposals().size(), 1U);
  EXPECT_EQ(group_.proposals()[0].command,
            EncodeCommand(RaiseClusterVersion{cluster_version::kMoves}));
  group_.CommitAll();
  EXPECT_EQ(group_.View()->replicas, 5U);
}

TEST_F(ProposerTest, TheDefaultReplicaCountNeverReplacesAnOperatorsCount) {
  group_.Apply(RaiseClusterVersion{cluster_version::kMoves});
  proposer_.Execute(SetReplicas{5}, Record());
  proposer_.ProposeDefaultReplicas(3);
  group_.CommitAll();
  proposer_.ProposeDefaultReplicas(3);
  group_.CommitAll();
  EXPECT_EQ(group_.View()->replicas, 5U);
}

TEST_F(ProposerTest, TheDefaultReplicaCountWaitsForTheEntriesOfEarlierLeaders) {
  group_.SetLease(std::nullopt);
  proposer_.ProposeDefaultReplicas(3);
  group_.Apply(SetReplicas{5});
  group_.FinishRounds();
  EXPECT_TRUE(group_.proposals().empty());
}

TEST_F(ProposerTest, TheDefaultReplicaCountCanBeProposedAgainAfterAFailure) {
  proposer_.ProposeDefaultReplicas(3);
  group_.FailAll(store::NotLeader{});
  proposer_.ProposeDefaultReplicas(3);
  group_.CommitAll();
  EXPECT_EQ(group_.View()->replicas, 3U);
}

TEST_F(ProposerTest, NoStoreJoinsBeforeTheReplicaCountIsStored) {
  group_.Apply(RaiseClusterVersion{cluster_version::kMoves});
  proposer_.ExecuteInTerm(Term(7), AddStore{InfoOf(4)}, Record());
  EXPECT_TRUE(group_.proposals().empty());
  ASSERT_TRUE(status_);
  EXPECT_EQ(status_->code(), Code::kUnavailable);
  group_.Apply(SetReplicas{5});
  proposer_.ExecuteInTerm(Term(7), AddStore{InfoOf(4)}, Record());
  EXPECT_EQ(group_.proposals().size(), 1U);
}

TEST_F(ProposerTest, OldStoreBlocksNewCommandsButNotItsOwnRemoval) {
  Report(3, cluster_version::kFirst);
  proposer_.Execute(SetReplicas{5}, Record());
  EXPECT_TRUE(group_.proposals().empty());
  proposer_.Execute(SetStoreState{StoreId(3), StoreState::kTombstone}, Record());
  group_.CommitAll();
  EXPECT_EQ(group_.View()->StateOf(StoreId(3)), StoreState::kTombstone);
}

TEST_F(ProposerTest, StoreOfUnknownVersionDoesNotBlockItsReplacement) {
  group_.Apply(PutStore{InfoOf(3)});
  proposer_.Execute(SetStoreState{StoreId(3), StoreState::kDecommissioning}, Record());
  group_.CommitAll();
  EXPECT_EQ(group_.View()->StateOf(StoreId(3)), StoreState::kDecommissioning);
}

TEST_F(ProposerTest, OldStoreThatReportsBlocksItsDecommission) {
  Report(3, cluster_version::kFirst);
  proposer_.Execute(SetStoreState{StoreId(3), StoreState::kDecommissioning}, Record());
  EXPECT_TRUE(group_.proposals().empty());
}

TEST_F(ProposerTest, UndeterminedOutcomeIsNotReportedAsFailure) {
  proposer_.Execute(AllocateIds{1}, Record());
  group_.FailAll(store::Undetermined{"lost"});
  ASSERT_TRUE(status_);
  EXPECT_EQ(status_->code(), Code::kDeadlineExceeded);
}

TEST_F(ProposerTest, CommandOfATermIsProposedOnlyInThatTerm) {
  proposer_.ExecuteInTerm(Term(7), AllocateIds{1}, Record());
  ASSERT_EQ(group_.proposals().size(), 1U);
  EXPECT_EQ(group_.proposals()[0].term, Term(7));
  group_.FailAll(store::NotLeader{});
  ASSERT_TRUE(status_);
  EXPECT_EQ(status_->code(), Code::kUnavailable);
}

}  // namespace
}  // namespace rutile::placement
