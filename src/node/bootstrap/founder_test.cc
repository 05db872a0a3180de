#include "node/bootstrap/founder.h"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

namespace rutile::node {
namespace {

using StepKind = FoundingStep::Kind;

// Runs founders against each other. Requests and replies are delivered one by one in random order,
// and can be lost.
class FoundingWorld {
 public:
  struct Host {
    bool is_up = false;
    // These are durable.
    FounderVotes votes = {};
    std::optional<FoundingStep> outcome = {};
    std::map<StoreId, std::uint64_t> reserved = {};
    // These are lost in a crash.
    std::unique_ptr<Founder> founder = {};
    FoundingStep step = {};
    std::optional<std::vector<std::size_t>> to_ask = {};  // Absent between rounds.
    FoundingReplies replies = {};
  };

  FoundingWorld(std::size_t count, std::uint64_t seed) : random(seed), hosts(count) {
    for (std::size_t i = 0; i < count; ++i) Wipe(i);
  }

  void Start(std::size_t i) {
    Host& host = hosts[i];
    host.is_up = true;
    host.founder = std::make_unique<Founder>(StoreId(i + 1), hosts.size(), random);
    host.step = {};
    host.to_ask.reset();
  }
  void StartAll() {
    for (std::size_t i = 0; i < hosts.size(); ++i) Start(i);
  }
  void Wipe(std::size_t i) { hosts[i] = {.votes = {.directory = random.Next()}}; }

  void RunFor(Duration time) {
    for (const Instant end = now + time; now < end; now += Milliseconds(10)) {
      Step(random.Below(hosts.size()));
    }
  }
  // Crashes, restarts and, if `wipes` is set, empties hosts at random.
  void RunWithFaults(bool wipes) {
    loses_messages = true;
    for (int round = 0; round < 60; ++round) {
      const std::size_t i = random.Below(hosts.size());
      if (wipes && random.OneIn(5)) Wipe(i);
      hosts[i].is_up = false;
      if (!random.OneIn(3)) Start(i);
      RunFor(Milliseconds(static_cast<std::int64_t>(random.Below(random.OneIn(5) ? 6000 : 200))));
    }
    loses_messages = false;
  }

  bool HasStarted(std::size_t i) const {
    return hosts[i].outcome && hosts[i].outcome->kind == StepKind::kStart;
  }
  std::set<ClusterId> Clusters() const {
    std::set<ClusterId> clusters;
    for (const auto& [store, directories] : started) clusters.insert(store.first);
    return clusters;
  }

  SeededRandom random;
  std::vector<Host> hosts;
  Instant now = Instant() + Seconds(1);
  bool loses_messages = false;
  // The directories that have ever started under a store id from the list.
  std::map<std::pair<ClusterId, StoreId>, std::set<std::uint64_t>> started;

 private:
  void Step(std::size_t i) {
    Host& host = hosts[i];
    if (!host.is_up || host.outcome) return;
    if (!host.to_ask) {
      host.votes.Vote(host.step.request);
      host.replies = {};
      host.to_ask.emplace();
      for (std::size_t other = 0; other < hosts.size(); ++other) {
        if (other != i) host.to_ask->push_back(other);
      }
    } else if (!host.to_ask->empty()) {
      std::swap(host.to_ask->back(), (*host.to_ask)[random.Below(host.to_ask->size())]);
      Deliver(i, host.to_ask->back());
      host.to_ask->pop_back();
    } else {
      Decide(i);
    }
  }

  void Deliver(std::size_t from, std::size_t to) {
    Host& asker = hosts[from];
    Host& asked = hosts[to];
    const StoreId store(from + 1);
    if (!asked.is_up || IsLost()) return;
    if (!asked.outcome) {
      asked.votes.Vote(asker.step.request);
      if (!IsLost()) asker.replies.founders[StoreId(to + 1)] = asked.votes;
      return;
    }
    MemberView view{.cluster = asked.outcome->cluster,
                    .address = "host" + std::to_string(to),
                    .founding = asked.outcome->founding,
                    .node_count = hosts.size(),
                    .has_leader = HasMajority(asked.outcome->cluster)};
    // A replacement is modeled as a node that knows nothing about earlier stores.
    if (HasStarted(to)) {
      if (asker.step.request.claim == view.cluster) {
        asked.reserved.try_emplace(store, asker.votes.directory);
      }
      const auto known = asked.reserved.find(store);
      view.use = StoreUse::kUnused;
      if (known != asked.reserved.end()) {
        view.use = known->second == asker.votes.directory ? StoreUse::kByAsker : StoreUse::kByOther;
      }
    }
    if (!IsLost()) asker.replies.members.push_back(std::move(view));
  }

  void Decide(std::size_t i) {
    Host& host = hosts[i];
    if (!host.replies.members.empty()) host.votes.has_seen_cluster = true;
    host.replies.founders[StoreId(i + 1)] = host.votes;
    host.step = host.founder->Next(now, host.replies);
    host.to_ask.reset();
    if (host.step.kind == StepKind::kAsk) return;
    host.outcome = host.step;
    if (HasStarted(i)) started[{host.step.cluster, StoreId(i + 1)}].insert(host.votes.directory);
  }

  bool HasMajority(ClusterId cluster) const {
    std::size_t members = 0;
    for (const Host& host : hosts) {
      if (host.is_up && host.outcome && host.outcome->cluster == cluster) ++members;
    }
    return members > hosts.size() / 2;
  }
  bool IsLost() { return loses_messages && random.OneIn(8); }
};

TEST(Founder, FoundersThatAreAllPresentDoNotWaitForTheGracePeriod) {
  FoundingWorld world(3, 1);
  world.StartAll();
  world.RunFor(Founder::kGracePeriod - Seconds(1));
  EXPECT_EQ(world.started.size(), 3u);
  EXPECT_EQ(world.Clusters().size(), 1u);
}

TEST(Founder, EachFoundingHasADifferentId) {
  std::set<ClusterId> ids;
  for (std::uint64_t seed = 1; seed <= 10; ++seed) {
    FoundingWorld world(3, seed);
    world.StartAll();
    world.RunFor(Seconds(10));
    ids.merge(world.Clusters());
  }
  EXPECT_EQ(ids.size(), 10u);
}

TEST(Founder, AMajorityFoundsAfterTheGracePeriodAndTheLastFounderKeepsItsStoreId) {
  FoundingWorld world(3, 1);
  world.Start(2);
  world.RunFor(Seconds(60));
  EXPECT_EQ(world.hosts[2].step.wait, FoundingStep::Wait::kFounders);
  world.Start(1);
  world.RunFor(Founder::kGracePeriod - Seconds(1));
  EXPECT_TRUE(world.started.empty());
  world.RunFor(Seconds(10));
  EXPECT_EQ(world.started.size(), 2u);
  world.Start(0);
  world.RunFor(Seconds(1));
  EXPECT_TRUE(world.HasStarted(0));
  EXPECT_EQ(world.Clusters().size(), 1u);
}

TEST(Founder, AnEmptiedFounderJoinsAsANewStore) {
  FoundingWorld world(3, 1);
  world.StartAll();
  world.RunFor(Seconds(10));
  world.Wipe(0);
  world.Start(0);
  world.RunFor(Seconds(10));
  ASSERT_TRUE(world.hosts[0].outcome);
  EXPECT_EQ(world.hosts[0].outcome->kind, StepKind::kJoin);
  EXPECT_EQ(world.hosts[0].outcome->cluster, *world.Clusters().begin());
}

TEST(Founder, AnEmptiedMajorityThatHasSeenItsClusterFoundsNoOther) {
  FoundingWorld world(3, 1);
  world.StartAll();
  world.RunFor(Seconds(10));
  for (const std::size_t i : {0u, 1u}) {
    world.Wipe(i);
    world.Start(i);
  }
  world.RunFor(Seconds(60));
  EXPECT_EQ(world.hosts[0].step.wait, FoundingStep::Wait::kLeader);
  world.hosts[2].is_up = false;
  world.Start(0);
  world.Start(1);
  world.RunFor(Seconds(60));
  EXPECT_EQ(world.hosts[1].step.wait, FoundingStep::Wait::kMembers);
  EXPECT_EQ(world.Clusters().size(), 1u);

  // Once the last copy is gone too, the operator wants a new cluster.
  world.Wipe(2);
  world.Start(2);
  world.RunFor(Seconds(10));
  EXPECT_EQ(world.Clusters().size(), 2u);
  EXPECT_TRUE(world.HasStarted(0) && world.HasStarted(1) && world.HasStarted(2));
}

TEST(Founder, MembersOfTwoFoundingsMakeItWait) {
  SeededRandom random(1);
  const FoundingStep step =
      Founder(StoreId(1), 3, random)
          .Next({}, {.founders = {{StoreId(1), {.directory = 5}}},
                     .members = {{.cluster = ClusterId(7), .is_unused = true},
                                 {.cluster = ClusterId(8), .is_unused = true}}});
  EXPECT_EQ(step.kind, StepKind::kAsk);
  EXPECT_EQ(step.wait, FoundingStep::Wait::kConflict);
}

TEST(Founder, ItTakesTheDerivedIdOfAnEarlierReleaseOnlyBeforeTheFirstElection) {
  for (const bool is_unused : {true, false}) {
    SeededRandom random(1);
    const FoundingStep step =
        Founder(StoreId(1), 3, random)
            .Next({}, {.founders = {{StoreId(1), {.directory = 5}}},
                       .members = {{.cluster = ClusterId(7), .is_unused = is_unused}}});
    EXPECT_EQ(step.kind, is_unused ? StepKind::kStart : StepKind::kAsk);
  }
}

TEST(Founder, CrashesAndLostMessagesLeaveExactlyOneClusterWithAllFounders) {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    FoundingWorld world(2 + seed % 6, seed);
    world.RunWithFaults(/*wipes=*/false);
    world.StartAll();
    world.RunFor(Seconds(60));
    ASSERT_EQ(world.Clusters().size(), 1u);
    for (const FoundingWorld::Host& host : world.hosts) {
      ASSERT_TRUE(host.outcome);
      ASSERT_EQ(host.outcome->cluster, *world.Clusters().begin());
    }
  }
}

TEST(Founder, NoStoreIdIsEverUsedByTwoDirectories) {
  std::size_t stores = 0;
  for (std::uint64_t seed = 1; seed <= 400; ++seed) {
    FoundingWorld world(2 + seed % 6, seed);
    world.RunWithFaults(/*wipes=*/true);
    for (const auto& [store, directories] : world.started) {
      ASSERT_EQ(directories.size(), 1u) << "seed " << seed;
      ++stores;
    }
  }
  EXPECT_GT(stores, 400u);
}

}  // namespace
}  // namespace rutile::node
