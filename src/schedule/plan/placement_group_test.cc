#include "schedule/plan/placement_group.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <map>

#include "base/random.h"

namespace rutile::schedule {
namespace {

using State = GroupNode::State;
using StepKind = store::MemberStep::Kind;

// Applies the steps one after the other to a model of the group.
class PlacementGroup : public ::testing::Test {
 protected:
  void Bootstrap(std::size_t nodes) {
    for (std::size_t i = 1; i <= nodes; ++i) {
      nodes_.push_back({.store = StoreId(i)});
      group_.peers.push_back({.id = PeerId(100 + i), .store = StoreId(i)});
    }
    leader_ = group_.peers.front().id;
  }
  void Join(std::size_t store, std::string zone = {}) {
    nodes_.push_back({.store = StoreId(store)});
    if (!zone.empty()) nodes_.back().labels["zone"] = std::move(zone);
  }
  GroupNode& Node(std::size_t store) {
    return *std::ranges::find(nodes_, StoreId(store), &GroupNode::store);
  }
  void Settle() {
    for (int i = 0; i < 100; ++i) {
      const auto step = NextGroupStep(group_, leader_, nodes_, domains_);
      if (!step) return;
      if (step->leader != PeerId()) leader_ = step->leader;
      for (const store::MemberStep& one : step->changes) ApplyChange(one);
      ASSERT_NE(group_.FindPeer(leader_), nullptr);
      EXPECT_EQ(group_.FindPeer(leader_)->role, store::PeerRole::kVoter);
      ExpectQuorum();
    }
    FAIL() << "the group does not converge";
  }
  // Returns the store ids of the voters.
  std::vector<std::uint64_t> Voters() const {
    std::vector<std::uint64_t> voters;
    for (const store::Peer& peer : group_.peers) {
      if (peer.role == store::PeerRole::kVoter) voters.push_back(peer.store.value());
    }
    std::ranges::sort(voters);
    return voters;
  }

  store::Region group_ = {.id = store::kPlacementRegion};
  std::vector<GroupNode> nodes_;
  PeerId leader_;
  placement::FailureDomains domains_;

 private:
  void ApplyChange(const store::MemberStep& step) {
    const auto peer = std::ranges::find(group_.peers, step.peer.id, &store::Peer::id);
    switch (step.kind) {
      case StepKind::kAddLearner:
        group_.peers.push_back({.id = PeerId(next_peer_++),
                                .store = step.peer.store,
                                .role = store::PeerRole::kLearner});
        break;
      case StepKind::kPromote: peer->role = store::PeerRole::kVoter; break;
      case StepKind::kDemote: peer->role = store::PeerRole::kLearner; break;
      case StepKind::kRemove: group_.peers.erase(peer); break;
    }
  }
  void ExpectQuorum() {
    std::size_t live = 0;
    for (const std::uint64_t store : Voters()) {
      const auto node = std::ranges::find(nodes_, StoreId(store), &GroupNode::store);
      live += node != nodes_.end() && node->state != State::kDown &&
              node->state != State::kDisconnected;
    }
    EXPECT_GT(2 * live, Voters().size());
  }

  std::uint64_t next_peer_ = 1000;
};

using Stores = std::vector<std::uint64_t>;

TEST_F(PlacementGroup, GrowsWithTheClusterAndIsNeverEven) {
  Bootstrap(1);
  Join(2);
  Settle();
  EXPECT_EQ(Voters(), Stores({1}));
  EXPECT_EQ(group_.peers.size(), 2u);  // The second node has a learner.
  Join(3);
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 2, 3}));
  for (std::size_t i = 4; i <= 6; ++i) Join(i);
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 2, 3}));
  EXPECT_EQ(group_.peers.size(), 6u);
  Join(7);
  Settle();
  EXPECT_EQ(Voters().size(), 5u);
}

TEST_F(PlacementGroup, FiveZonesHaveAVoterEach) {
  Bootstrap(3);
  for (std::size_t i = 1; i <= 3; ++i) Node(i).labels["zone"] = std::to_string(i);
  Join(4, "3");
  Join(5, "4");
  Join(6, "5");
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 2, 3, 5, 6}));
}

TEST_F(PlacementGroup, SurvivesAZoneWheneverThereAreThree) {
  for (std::uint64_t seed = 0; seed < 300; ++seed) {
    SCOPED_TRACE(seed);
    SeededRandom random(seed);
    nodes_.clear();
    group_.peers.clear();
    Bootstrap(1 + random.Below(7));
    for (std::uint64_t more = random.Below(6); more > 0; --more) Join(nodes_.size() + 1);
    for (int relabeling = 0; relabeling < 2; ++relabeling) {
      std::map<std::string, std::size_t> voters;
      for (GroupNode& node : nodes_)
        voters[node.labels["zone"] = std::string(1, "aaabbcd"[random.Below(7)])] = 0;
      Settle();
      if (voters.size() < 3) continue;
      for (const std::uint64_t store : Voters())
        EXPECT_LT(2 * ++voters[Node(store).labels["zone"]], Voters().size());
    }
  }
}

TEST_F(PlacementGroup, ReturnsToAZoneAfterItsOutage) {
  Bootstrap(3);
  for (std::size_t i = 1; i <= 3; ++i) Node(i).labels["zone"] = std::to_string(i);
  Join(4, "1");
  Settle();
  Node(3).state = State::kDown;
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 2, 4}));
  Node(3).state = State::kUp;
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 2, 3}));
}

TEST_F(PlacementGroup, DownVotersAreReplacedAlthoughFewerNodesRemain) {
  Bootstrap(5);
  Join(6);
  Join(7);
  Node(2).state = Node(3).state = State::kDown;
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 4, 5, 6, 7}));
}

TEST_F(PlacementGroup, DownVoterStaysUntilItCanBeReplaced) {
  Bootstrap(3);
  Node(2).state = State::kDown;
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 2, 3}));
  Join(4);
  Join(5);
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 3, 4}));
  Node(2).state = State::kUp;  // It comes back as a learner.
  Settle();
  EXPECT_EQ(Voters(), Stores({1, 3, 4}));
  EXPECT_EQ(group_.peers.size(), 5u);
}

TEST_F(PlacementGroup, DecommissionedLeaderIsDemotedAndRemoved) {
  Bootstrap(3);
  Join(4);
  Node(1).state = State::kDecommissioning;
  Settle();
  EXPECT_EQ(Voters(), Stores({2, 3, 4}));
  std::erase_if(nodes_, [](const GroupNode& node) { return node.store == StoreId(1); });
  Settle();
  EXPECT_EQ(group_.PeerOn(StoreId(1)), nullptr);
}

TEST_F(PlacementGroup, ShrinksToOne) {
  Bootstrap(1);
  Join(2);
  Settle();
  Node(1).state = State::kDecommissioning;
  Settle();
  EXPECT_EQ(Voters(), Stores({2}));
}

TEST_F(PlacementGroup, BootstrapVotersAreNotDemoted) {
  Bootstrap(5);
  EXPECT_FALSE(NextGroupStep(group_, leader_, nodes_));
}

TEST_F(PlacementGroup, SpreadsOverEveryHierarchyThatTheRulesName) {
  domains_.hierarchies = {{"zone", "host"}, {"dc"}};
  Bootstrap(3);
  for (const std::size_t store : {4U, 5U, 6U}) Join(store);
  for (std::size_t i = 0; i < 6; ++i) {
    nodes_[i].labels = {
        {"zone", {"abcabc"[i]}}, {"dc", {"xxxxyz"[i]}}, {"host", std::to_string(i)}};
  }
  Settle();
  EXPECT_EQ(Voters(), (std::vector<std::uint64_t>{1, 5, 6}));
}

TEST_F(PlacementGroup, ShrinksToSurviveTheLossOfASiteThatTheDataSurvives) {
  using Op = placement::LabelConstraint::Op;
  domains_.general = {{.count = 1, .constraints = {{"hall", Op::kIn, {"x"}}}},
                      {.count = 2, .constraints = {{"hall", Op::kNotIn, {"x"}}}}};
  Bootstrap(5);
  for (std::size_t i = 0; i < 5; ++i) {
    nodes_[i].labels = {{"hall", {"xxxyz"[i]}}, {"zone", std::to_string(i)}};
  }
  Settle();
  EXPECT_EQ(Voters(), (std::vector<std::uint64_t>{1, 4, 5}));
}

TEST_F(PlacementGroup, HasItsMajorityInTheSameOfTwoSitesAsTheData) {
  domains_ = {.hierarchies = {{"dc"}},
              .general = {{.count = 1, .constraints = {{.key = "dc", .values = {"x"}}}},
                          {.count = 2, .constraints = {{.key = "dc", .values = {"y"}}}}}};
  Bootstrap(3);
  for (const std::size_t store : {4U, 5U}) Join(store);
  for (std::size_t i = 0; i < 5; ++i) nodes_[i].labels = {{"dc", {"xxxyy"[i]}}};
  Settle();
  EXPECT_EQ(Voters(), (std::vector<std::uint64_t>{1, 4, 5}));
}

}  // namespace
}  // namespace rutile::schedule
