// Tests adding and removing replicas step by step, including a crash at every step.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "codec/keys.h"
#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "sim/workloads/workload.h"
#include "store/region/tombstone.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using StepKind = store::MemberStep::Kind;
using ::testing::IsEmpty;

constexpr RegionId kRegion = store::kFirstUserRegion;
constexpr PeerId kNew{2001};

// A cluster of four nodes under client load. Three of them hold the user region.
class MembershipCluster {
 public:
  explicit MembershipCluster(std::uint64_t seed, std::size_t nodes = 4)
      : world_(seed), cluster_(world_, OptionsOf(nodes)) {
    for (std::size_t i = 0; i < nodes; ++i) cluster_.Start(i);
    monitor_.Start();
    registers_.Start();
    EXPECT_TRUE(Serves(30));
  }

  World& world() { return world_; }
  Cluster& cluster() { return cluster_; }

  bool Serves(std::uint64_t calls, Duration limit = Seconds(20)) {
    const std::uint64_t target = registers_.completed() + calls;
    return world_.RunUntil([&] { return registers_.completed() >= target; }, limit);
  }
  bool Converges(Duration limit = Seconds(60)) {
    registers_.Stop();
    const Duration end = world_.Now() + limit;
    while (!registers_.is_idle() || !monitor_.HasConverged()) {
      if (world_.Now() > end) {
        ADD_FAILURE() << monitor_.Describe();
        return false;
      }
      world_.RunFor(Milliseconds(50));
    }
    return true;
  }
  std::vector<std::string> Problems() {
    std::vector<std::string> all = cluster_.violations();
    for (const auto& more : {monitor_.problems(), registers_.Check()}) {
      all.insert(all.end(), more.begin(), more.end());
    }
    return all;
  }

  std::optional<store::LeaseState> LeaseStateOn(std::size_t node) {
    if (!cluster_.is_up(node)) return std::nullopt;
    return cluster_.node(node)->store().GetLeaseState(kRegion);
  }
  std::optional<std::size_t> Leader() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      const auto lease = LeaseStateOn(i);
      if (lease && lease->is_leader) return i;
    }
    return std::nullopt;
  }
  store::Region Region() {
    EXPECT_TRUE(world_.RunUntil([&] { return Leader().has_value(); }, Seconds(20)));
    return *LeaseStateOn(*Leader())->region;
  }

  // Returns whether the region already reflects the steps. The response to a successful change may
  // have been lost with its leader.
  bool IsDone(const std::vector<store::MemberStep>& steps) {
    const store::Region region = Region();
    return std::all_of(steps.begin(), steps.end(), [&](const store::MemberStep& step) {
      const store::Peer* peer = region.FindPeer(step.peer.id);
      switch (step.kind) {
        case StepKind::kRemove: return peer == nullptr;
        case StepKind::kPromote: return peer != nullptr && peer->role == store::PeerRole::kVoter;
        case StepKind::kAddLearner:
        case StepKind::kDemote: return peer != nullptr && peer->role == store::PeerRole::kLearner;
      }
      return false;
    });
  }

  // Sends the change to the current leader, retrying until it is applied or permanently rejected.
  Status Change(const std::vector<store::MemberStep>& steps, Duration limit = Seconds(30)) {
    const Duration end = world_.Now() + limit;
    Status last(Code::kUnavailable, "no leader was found");
    while (world_.Now() < end) {
      world_.RunUntil([&] { return Leader().has_value(); }, Seconds(5));
      if (!Leader()) continue;
      if (IsDone(steps)) return {};
      const auto response = std::make_shared<std::optional<store::ChangeOutcome>>();
      cluster_.node(*Leader())->store().ChangeMembers(
          {.region = kRegion}, steps,
          [response](store::ChangeOutcome outcome) { *response = std::move(outcome); });
      world_.RunUntil([&] { return response->has_value(); }, Seconds(5));
      if (*response && std::holds_alternative<Status>(**response)) {
        last = std::get<Status>(**response);
        if (last.code() != Code::kUnavailable) return last;
      } else if (*response) {
        last = Status(Code::kUnavailable, ToString(std::get<store::RegionError>(**response)));
      }
      world_.RunFor(Milliseconds(50));
    }
    return last;
  }
  void MustChange(const std::vector<store::MemberStep>& steps) {
    const Status status = Change(steps);
    EXPECT_TRUE(status.ok()) << status.ToString();
  }

  bool HasData(std::size_t node) {
    const auto snapshot = cluster_.node(node)->engine().GetSnapshot();
    const auto iterator =
        snapshot->NewIterator(engine::ColumnFamily::kDefault,
                              {.lower = codec::DataKey(""), .upper = codec::DataEndKey("")});
    iterator->Seek(codec::DataKey(""));
    return iterator->Valid();
  }
  std::optional<store::Tombstone> TombstoneOn(std::size_t node) {
    const auto stored = cluster_.node(node)->engine().Get(engine::ColumnFamily::kMeta,
                                                          codec::TombstoneKey(kRegion));
    if (!stored.ok() || !stored.value()) return std::nullopt;
    return store::DecodeTombstone(*stored.value()).value();
  }

 private:
  static Cluster::Options OptionsOf(std::size_t nodes) {
    Cluster::Options options;
    options.machines.resize(nodes);
    options.replicas = 3;
    for (Machine::Options& machine : options.machines) {
      machine.disk.sync = {Microseconds(300), Milliseconds(2)};
    }
    options.wal.segment_bytes = 1 << 16;
    options.replica.snapshot_chunk_bytes = 200;
    return options;
  }

  World world_;
  Cluster cluster_;
  Monitor monitor_{world_, cluster_, Milliseconds(20)};
  RegisterWorkload registers_{world_, cluster_, {.timeout = Milliseconds(300)}};
};

store::MemberStep AddLearner(PeerId peer, std::uint64_t store) {
  return {StepKind::kAddLearner, {.id = peer, .store = StoreId(store)}};
}
store::MemberStep Step(StepKind kind, PeerId peer) { return {kind, {.id = peer}}; }

TEST(Membership, AReplicaMovesToANodeThatHadNone) {
  MembershipCluster m(1);
  EXPECT_FALSE(m.LeaseStateOn(3)) << "four nodes, three replicas";
  const PeerId first = m.Region().PeerOn(StoreId(1))->id;
  m.MustChange({AddLearner(kNew, 4)});
  m.MustChange({Step(StepKind::kPromote, kNew), Step(StepKind::kRemove, first)});
  EXPECT_TRUE(m.Serves(50));
  EXPECT_TRUE(m.Converges());
  const store::Region region = m.Region();
  EXPECT_EQ(region.PeerOn(StoreId(1)), nullptr);
  EXPECT_EQ(region.PeerOn(StoreId(4))->id, kNew);
  EXPECT_EQ(region.PeerOn(StoreId(4))->role, store::PeerRole::kVoter);
  EXPECT_FALSE(m.HasData(0));
  EXPECT_TRUE(m.HasData(3));
  EXPECT_EQ(m.TombstoneOn(0)->peer, first);
  EXPECT_THAT(m.Problems(), IsEmpty());
}

// Stale messages must not make a node recreate a removed replica.
TEST(Membership, ATombstoneOutlivesARestartAndRefusesOldMessages) {
  MembershipCluster m(2);
  const PeerId removed = m.Region().PeerOn(StoreId(2))->id;
  const PeerId other = m.Region().PeerOn(StoreId(1))->id;
  m.MustChange({Step(StepKind::kRemove, removed)});
  ASSERT_TRUE(m.world().RunUntil([&] { return !m.LeaseStateOn(1); }, Seconds(20)));
  for (int round = 0; round < 2; ++round) {
    raft::Message old;
    old.type = raft::MessageType::kHeartbeat;
    old.from = other;
    old.to = removed;
    old.term = Term(2);
    m.cluster().machine(0).transport().Send(StoreId(2), Encode(store::RaftEnvelope{kRegion, old}));
    m.world().RunFor(Seconds(1));
    EXPECT_FALSE(m.LeaseStateOn(1)) << "round " << round;
    m.cluster().CutPower(1);
    m.cluster().Start(1);
    m.world().RunFor(Seconds(1));
  }
  // A peer with a higher id is accepted.
  m.MustChange({AddLearner(kNew, 2)});
  m.MustChange({Step(StepKind::kPromote, kNew)});
  EXPECT_TRUE(m.Converges());
  EXPECT_EQ(m.LeaseStateOn(1)->self, kNew);
  EXPECT_THAT(m.Problems(), IsEmpty());
}

// No peer sends to the removed replica any more, so it must ask whether it is still a member.
TEST(Membership, AReplicaRemovedWhileDownDestroysItself) {
  for (const bool learner : {false, true}) {
    MembershipCluster m(3);
    const PeerId removed = m.Region().PeerOn(StoreId(3))->id;
    if (learner) m.MustChange({Step(StepKind::kDemote, removed)});
    m.cluster().Kill(2);
    m.MustChange({Step(StepKind::kRemove, removed)});
    EXPECT_TRUE(m.Serves(20));
    m.cluster().Start(2);
    EXPECT_TRUE(m.world().RunUntil(
        [&] { return m.cluster().is_up(2) && m.LeaseStateOn(2).has_value(); }, Seconds(5)));
    EXPECT_TRUE(m.world().RunUntil([&] { return !m.LeaseStateOn(2); }, Seconds(30)));
    EXPECT_FALSE(m.HasData(2));
    EXPECT_TRUE(m.Converges());
    EXPECT_THAT(m.Problems(), IsEmpty());
  }
}

// An isolated replica must not conclude from the lack of messages that it was removed.
TEST(Membership, AnIsolatedReplicaDoesNotDestroyItself) {
  MembershipCluster m(4);
  m.cluster().network().Partition({StoreId(3)}, {StoreId(1), StoreId(2), StoreId(4)});
  m.world().RunFor(Seconds(60));
  EXPECT_TRUE(m.LeaseStateOn(2));
  m.cluster().network().HealAll();
  EXPECT_TRUE(m.Serves(20));
  EXPECT_TRUE(m.Converges());
  EXPECT_THAT(m.Problems(), IsEmpty());
}

// Runs `action` repeatedly, cutting the power of `node` at its n-th disk modification. It increases
// n until `action` finishes before the power cut.
void CrashAtEveryStep(std::size_t node, const std::function<void(MembershipCluster&)>& before,
                      const std::function<void(MembershipCluster&)>& action) {
  std::uint64_t crashes = 0;
  for (std::uint64_t changes = 1; changes < 400; changes += 1 + changes / 16) {
    MembershipCluster m(100 + changes);
    before(m);
    m.cluster().CutPowerAfter(node, changes);
    action(m);
    m.world().RunFor(Seconds(1));
    const bool crashed = !m.cluster().machine(node).is_running();
    if (crashed) {
      ++crashes;
      m.cluster().Start(node);
    }
    EXPECT_TRUE(m.Converges()) << changes;
    EXPECT_THAT(m.Problems(), IsEmpty()) << changes;
    if (!crashed || ::testing::Test::HasFailure()) break;
  }
  EXPECT_GT(crashes, 5u);
}

// A power cut stops the machine's current process, even if it was armed during an earlier one.
TEST(Membership, APendingPowerCutHitsTheCurrentProcess) {
  MembershipCluster m(5);
  m.cluster().CutPowerAfter(2, 3);
  m.cluster().Kill(2);
  m.cluster().Start(2);
  m.world().RunFor(Seconds(5));
  EXPECT_FALSE(m.cluster().machine(2).is_running());
  m.cluster().Start(2);
  EXPECT_TRUE(m.Converges());
  EXPECT_THAT(m.Problems(), IsEmpty());
}

TEST(Membership, ANewReplicaSurvivesACrashAtEveryStep) {
  CrashAtEveryStep(
      3, [](MembershipCluster&) {},
      [](MembershipCluster& m) {
        m.MustChange({AddLearner(kNew, 4)});
        m.world().RunFor(Seconds(2));
      });
}

TEST(Membership, ADestructionSurvivesACrashAtEveryStep) {
  CrashAtEveryStep(
      2, [](MembershipCluster&) {},
      [](MembershipCluster& m) {
        m.MustChange({Step(StepKind::kRemove, m.Region().PeerOn(StoreId(3))->id)});
        m.world().RunFor(Seconds(2));
      });
}

TEST(Membership, AReplicaThatComesBackUnderAnotherIdSurvivesACrashAtEveryStep) {
  CrashAtEveryStep(
      2, [](MembershipCluster&) {},
      [](MembershipCluster& m) {
        m.MustChange({Step(StepKind::kRemove, m.Region().PeerOn(StoreId(3))->id)});
        m.MustChange({AddLearner(kNew, 3)});
        m.world().RunFor(Seconds(2));
      });
}

// The node's other group keeps working, and the poisoned replica is rebuilt from its peers.
TEST(Membership, APoisonedReplicaIsRebuiltFromItsPeers) {
  MembershipCluster m(5);
  const store::Region region = m.Region();
  const auto leader = m.Leader();
  ASSERT_TRUE(leader);
  const std::size_t victim = (*leader + 1) % 3, other = (*leader + 2) % 3;
  // Forge a second leader in the same term, which the victim sees as a broken invariant.
  raft::Message forged;
  forged.type = raft::MessageType::kHeartbeat;
  forged.from = region.PeerOn(StoreId(other + 1))->id;
  forged.to = region.PeerOn(StoreId(victim + 1))->id;
  forged.term = m.LeaseStateOn(*leader)->term;
  m.cluster().machine(other).transport().Send(StoreId(victim + 1),
                                              Encode(store::RaftEnvelope{kRegion, forged}));
  std::string poison_reason;
  const auto is_poisoned = [&] {
    m.cluster().node(victim)->store().CollectStatus([&](const auto& replicas) {
      for (const auto& one : replicas) {
        if (one.region.id == kRegion) poison_reason = one.poisoned;
      }
    });
    return !poison_reason.empty();
  };
  ASSERT_TRUE(m.world().RunUntil(is_poisoned, Seconds(5)));
  EXPECT_TRUE(m.Serves(50)) << "two are enough";
  // The placement group on the same node is unaffected and still catches up.
  bool caught_up = false;
  m.cluster().node(victim)->store().CatchUp(
      store::kPlacementRegion,
      [&](const std::optional<store::RegionError>& error) { caught_up = !error; });
  EXPECT_TRUE(m.world().RunUntil([&] { return caught_up; }, Seconds(5)));

  m.MustChange({Step(StepKind::kRemove, forged.to)});
  m.MustChange({AddLearner(kNew, victim + 1)});
  m.MustChange({Step(StepKind::kPromote, kNew)});
  EXPECT_TRUE(m.Converges());
  EXPECT_EQ(m.LeaseStateOn(victim)->self, kNew);
  EXPECT_EQ(m.Region().PeerOn(StoreId(victim + 1))->role, store::PeerRole::kVoter);
  poison_reason.clear();
  EXPECT_FALSE(m.world().RunUntil(is_poisoned, Seconds(1)));
  for (const std::string& problem : m.Problems()) {
    EXPECT_THAT(problem, ::testing::HasSubstr("is poisoned"));  // The monitor saw it too.
  }
}

TEST(Membership, InvalidChangesAreRejectedWithAReason) {
  MembershipCluster m(6);
  const auto refused = [&](const std::vector<store::MemberStep>& steps) {
    return m.Change(steps, Seconds(1)).ToString();
  };
  using ::testing::HasSubstr;
  EXPECT_THAT(refused({AddLearner(PeerId(50), 4)}), HasSubstr("must increase"));
  EXPECT_THAT(refused({AddLearner(kNew, 1)}), HasSubstr("already"));
  // The learner's node is down, so it cannot catch up.
  m.cluster().Kill(3);
  m.MustChange({AddLearner(kNew, 4)});
  EXPECT_THAT(refused({Step(StepKind::kPromote, kNew)}), HasSubstr("not caught up"));

  const std::size_t follower = (*m.Leader() + 1) % 3;
  std::optional<store::ChangeOutcome> response;
  const auto keep = [&](store::ChangeOutcome outcome) { response = std::move(outcome); };
  store::Store& store = m.cluster().node(follower)->store();
  store.ChangeMembers({.region = kRegion}, {AddLearner(PeerId(2002), 4)}, keep);
  m.world().RunFor(Milliseconds(100));
  ASSERT_TRUE(response);
  EXPECT_TRUE(std::holds_alternative<store::NotLeader>(std::get<store::RegionError>(*response)));
  store.ChangeMembers({.region = kRegion, .epoch = store::RegionEpoch{1, 1}},
                      {AddLearner(PeerId(2002), 4)}, keep);
  m.world().RunFor(Milliseconds(100));
  EXPECT_TRUE(
      std::holds_alternative<store::EpochNotMatch>(std::get<store::RegionError>(*response)));
  store.ChangeMembers({.region = RegionId(9)}, {AddLearner(PeerId(2002), 4)}, keep);
  EXPECT_TRUE(
      std::holds_alternative<store::RegionNotFound>(std::get<store::RegionError>(*response)));
}

// Each of these operator mistakes would leave the group without a live quorum.
TEST(Membership, NoChangeLeavesAGroupThatCannotWrite) {
  MembershipCluster m(7);
  using ::testing::HasSubstr;
  m.MustChange({AddLearner(kNew, 4)});
  ASSERT_TRUE(m.Serves(50));
  m.cluster().Kill(3);
  m.world().RunFor(Seconds(5));
  EXPECT_THAT(m.Change({Step(StepKind::kPromote, kNew)}, Seconds(1)).ToString(),
              HasSubstr("it does not respond"));

  const std::size_t down = (*m.Leader() + 1) % 3, up = (*m.Leader() + 2) % 3;
  const PeerId dead = m.Region().PeerOn(StoreId(down + 1))->id;
  m.cluster().Kill(down);
  m.world().RunFor(Seconds(5));
  const PeerId healthy = m.Region().PeerOn(StoreId(up + 1))->id;
  EXPECT_THAT(m.Change({Step(StepKind::kRemove, healthy)}, Seconds(1)).ToString(),
              HasSubstr("waiting for peers " + ToString(dead)));
  EXPECT_TRUE(m.Serves(50)) << "the rejected change had no effect";

  m.cluster().Start(3);
  m.MustChange({Step(StepKind::kPromote, kNew), Step(StepKind::kRemove, dead)});
  m.cluster().Start(down);
  EXPECT_TRUE(m.Converges());
  EXPECT_THAT(m.Problems(), IsEmpty());
}

}  // namespace
}  // namespace rutile::sim
