// Runs clusters under random faults. Safety is checked after every step, and progress after all
// faults have been removed. A failure prints its seed. RUTILE_SEED=n runs only that seed, and
// RUTILE_TEST_SCALE=n runs n times as many seeds.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <set>
#include <string>
#include <utility>

#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::TestCluster;

std::uint64_t FromEnvironment(const char* name, std::uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

constexpr int kSteps = 4000;
constexpr std::size_t kMaxMembers = 7;

// One run of a TestCluster under random operations and faults, all derived from one seed.
class ChaosRun {
 public:
  explicit ChaosRun(std::uint64_t seed) : random_(seed), cluster_(RandomSetup(seed)) {
    // Each seed enables a different subset of the faults (swarm testing).
    loss_ = random_.OneIn(2) ? random_.Below(30) : 0;
    duplicates_ = random_.OneIn(2) ? random_.Below(20) : 0;
    reorder_ = random_.OneIn(2);
    crashes_ = random_.OneIn(2);
    partitions_ = random_.OneIn(2);
    slow_disks_ = random_.OneIn(2);
    compacts_ = random_.OneIn(2);
    transfers_ = random_.OneIn(3);
    changes_ = random_.OneIn(2);
    priorities_ = random_.OneIn(2);
    limits_ = random_.OneIn(3);
    // Only a minority of the voters may be impaired at a time, so that the others can still elect a
    // leader.
    const TestCluster::Setup setup = RandomSetup(seed);
    max_impaired_ = !changes_ && setup.witnesses == 0 && crashes_ ? (setup.voters - 1) / 2 : 0;
    without_lease_ = RandomSetup(seed).options.lease == Duration::zero();
  }

  // Returns the first failure, or an empty string if there is none.
  std::string Run(int steps) {
    for (int i = 0; i < steps; ++i) {
      Step();
      if (!cluster_.violation().empty()) {
        return cluster_.violation() + " at step " + std::to_string(i);
      }
    }
    return HealAndProgress();
  }

  int changes_made() const { return changes_made_; }
  int losses() const { return losses_; }
  // Returns a value that depends on how many random numbers the run has drawn.
  std::uint64_t Fingerprint() { return random_.Next(); }
  std::string Trace() { return cluster_.TakeTrace(); }

 private:
  static TestCluster::Setup RandomSetup(std::uint64_t seed) {
    SeededRandom random(~seed);
    TestCluster::Setup setup{.voters = random.OneIn(2) ? 3u : 5u,
                             .learners = random.OneIn(3) ? 1u : 0u,
                             .options = testing::SmallOptions(),
                             .seed = seed,
                             // A node that is added later does not know the initial configuration.
                             .initial_base = {Term(1), Index(1)}};
    if (random.OneIn(3)) setup.witnesses = 1 + random.Below(setup.voters / 2);
    if (random.OneIn(10)) {
      setup.voters = random.OneIn(2) ? 1 : 2;
      setup.witnesses = std::min(setup.witnesses, setup.voters / 2);
    }
    // Tiny limits exercise rare code paths.
    setup.options.max_inflight_messages = 1 + random.Below(4);
    setup.options.max_inflight_bytes = 1 + random.Below(400);
    setup.options.max_append_bytes = 1 + random.Below(200);
    setup.options.max_hand_out_bytes = 1 + random.Below(200);
    setup.options.max_uncommitted_bytes = 200 + random.Below(1000);
    setup.options.max_backlog_bytes = 100 + random.Below(1000);
    setup.options.quiet = random.OneIn(2);
    setup.options.apply_before_durable = !random.OneIn(3);
    if (random.OneIn(2)) setup.options.lease = Duration::zero();
    return setup;
  }

  std::size_t AnyNode() { return 1 + random_.Below(cluster_.size()); }

  void Step() {
    const std::size_t id = AnyNode();
    const std::uint64_t dice = random_.Below(100);
    if (dice < 40) return DeliverRandomMessage();
    if (dice < 52) return Ticks();
    if (!cluster_.alive(id)) {
      if (!cluster_.destroyed(id) && random_.OneIn(4)) Restart(id);
      return;
    }
    if (dice < 66) return AdvanceDisk(id);
    if (dice < 78) return (void)cluster_.ApplyOne(id);
    if (dice < 85) return SubmitRequest(id);
    if (dice < 88) return (void)cluster_.CompleteColdRead(id, random_.OneIn(5));
    if (dice < 90) return (void)cluster_.SendSnapshot(id, random_.OneIn(4));
    if (dice < 94) return EvictAndCompact(id);
    InjectFault(id);
  }

  void DeliverRandomMessage() {
    auto& network = cluster_.network();
    if (network.empty()) return;
    const std::size_t at = reorder_ ? random_.Below(std::min<std::size_t>(network.size(), 8)) : 0;
    // Snapshots use a separate channel, which does not duplicate them.
    const bool snapshot = network[at].type == MessageType::kSnapshot;
    if (random_.Below(100) < loss_) {
      const Message lost = network[at];
      network.erase(network.begin() + static_cast<std::ptrdiff_t>(at));
      if (random_.OneIn(4) && cluster_.alive(lost.from.value())) {
        cluster_.Unreachable(lost.from.value(), lost.to.value());
      }
    } else {
      cluster_.Deliver(at, !snapshot && random_.Below(100) < duplicates_);
    }
    // Drops the oldest messages, so that duplicates do not accumulate without bound.
    while (network.size() > 400) network.pop_front();
  }

  // All nodes share one clock, but each may miss a tick.
  void Ticks() {
    cluster_.Elapse(testing::kTick);
    for (std::size_t id = 1; id <= cluster_.size(); ++id) {
      if (random_.Below(8) != 0) cluster_.Tick(id);
    }
  }

  void AdvanceDisk(std::size_t id) {
    if (slow_disks_ && random_.OneIn(2) && id % 2 == 0) return;
    auto& marks = cluster_.marks(id);
    if (!marks.empty() && random_.OneIn(2)) {
      // Reports a completion late, out of order or repeatedly.
      const std::size_t at = random_.Below(marks.size());
      const Mark mark = marks[at];
      if (!random_.OneIn(4)) marks.erase(marks.begin() + static_cast<std::ptrdiff_t>(at));
      cluster_.NotifyDurable(id, mark);
    } else if (cluster_.writes_in_flight(id) > 0) {
      cluster_.CompleteWrite(id, !random_.OneIn(4));
    }
  }

  void SubmitRequest(std::size_t id) {
    if (random_.OneIn(3)) {
      cluster_.ReadIndex(id);
      return;
    }
    if (!cluster_.raft(id).is_leader()) return;
    if (changes_ && random_.OneIn(3)) return ChangeMembers(id);
    std::vector<Bytes> batch;
    for (std::uint64_t n = 1 + random_.Below(3); n > 0; --n) {
      batch.emplace_back("p" + std::to_string(proposals_++) + std::string(random_.Below(60), '.'));
    }
    cluster_.ProposeBatch(id, std::move(batch));
  }

  void EvictAndCompact(std::size_t id) {
    if (random_.OneIn(2)) cluster_.Evict(id, random_.Below(300));
    if (random_.OneIn(3)) cluster_.FlushMachine(id);
    if (compacts_ && random_.OneIn(3)) {
      const std::uint64_t applied = cluster_.machine(id).applied.index.value();
      cluster_.Compact(id, applied - std::min(applied, random_.Below(6)));
    }
  }

  // Proposes a few random steps, some of which may be invalid.
  void ChangeMembers(std::size_t id) {
    const Configuration current = cluster_.raft(id).configuration();
    PeerIds members = current.Members();
    ConfigurationChange change{.transition = static_cast<Transition>(random_.Below(3))};
    // An explicit joint configuration is left by a change without steps.
    for (std::uint64_t n = current.IsJoint() ? 0 : 1 + random_.Below(3); n > 0; --n) {
      const bool add = members.size() < kMaxMembers && random_.OneIn(2);
      const PeerId peer_id =
          add ? PeerId(cluster_.size() + 1) : members[random_.Below(members.size())];
      const auto kind =
          add ? ChangeStep::Kind::kAddLearner : static_cast<ChangeStep::Kind>(random_.Below(4));
      change.steps.push_back({!add               ? kind
                              : random_.OneIn(4) ? ChangeStep::Kind::kAddWitness
                              : random_.OneIn(2) ? ChangeStep::Kind::kAddVoter
                                                 : kind,
                              peer_id});
      if (add) members.push_back(peer_id);
    }
    if (cluster_.ProposeChange(id, change).ok()) ++changes_made_;
  }

  void InjectFault(std::size_t id) {
    switch (random_.Below(12)) {
      case 0:
        if (crashes_) {
          cluster_.Crash(id, random_.Below(cluster_.writes_in_flight(id) + 1), random_.OneIn(2));
          MaybeLoseEntries(id);
        }
        return;
      case 1:
        if (partitions_) cluster_.Isolate(id);
        return;
      case 2:
        if (partitions_) cluster_.CutLink(id, AnyNode());
        return;
      case 3:
      case 4: return cluster_.Heal();
      case 5:
        if (transfers_) cluster_.Transfer(id, AnyNode());
        return;
      case 6:
        // Any node may campaign, but only if leases are disabled, because Campaign() ignores them.
        if (without_lease_) cluster_.Campaign(id);
        return;
      case 7:
        if (changes_ && cluster_.removed(id)) cluster_.Destroy(id);
        return;
      case 8:
        if (priorities_) cluster_.SetPriority(id, static_cast<std::int32_t>(random_.Below(5)) - 2);
        return;
      case 9:
        if (limits_) SetLimits(id);
        return;
      case 10: return ReportLiveness(id);
      default: return;
    }
  }

  void MaybeLoseEntries(std::size_t id) {
    std::size_t impaired = 0;
    for (std::size_t other = 1; other <= cluster_.size(); ++other) {
      impaired += other != id && cluster_.disk(other).hard_state.impaired_until ? 1u : 0u;
    }
    const testing::Disk& disk = cluster_.disk(id);
    if (impaired >= max_impaired_ || disk.log.empty() || !random_.OneIn(2)) return;
    const std::uint64_t length = disk.last().index.DistanceFrom(disk.base.index);
    cluster_.LoseEntries(
        id, disk.last().index.value() - random_.Below(std::min(length, std::uint64_t{9})));
    losses_ += disk.hard_state.impaired_until ? 1 : 0;
  }

  // Reports either the true liveness or a random one. A wrong report may cost messages, and delay
  // progress until it is corrected, but never affects safety.
  void ReportLiveness(std::size_t id) {
    if (random_.OneIn(3)) return cluster_.SetLive(id, AnyNode(), random_.OneIn(2));
    for (std::size_t peer = 1; peer <= cluster_.size(); ++peer) {
      ReportTrueLiveness(id, peer);
    }
  }

  void ReportTrueLiveness(std::size_t id, std::size_t peer) {
    if (restarted_.erase({id, peer}) != 0) cluster_.SetLive(id, peer, false);
    cluster_.SetLive(id, peer, cluster_.alive(peer));
  }

  void Restart(std::size_t id) {
    cluster_.Restart(id);
    for (std::size_t other = 1; other <= cluster_.size(); ++other) restarted_.insert({other, id});
  }

  // The new limits may be below or above the current usage, and may be zero.
  void SetLimits(std::size_t id) {
    cluster_.SetLimits(id, {.max_inflight_messages = random_.Below(5),
                            .max_inflight_bytes = random_.Below(400),
                            .max_append_bytes = random_.Below(200),
                            .max_uncommitted_bytes = random_.Below(1000),
                            .max_backlog_bytes = random_.Below(1000)});
  }

  std::string HealAndProgress() {
    cluster_.Heal();
    for (std::size_t id = 1; id <= cluster_.size(); ++id) {
      if (cluster_.destroyed(id)) continue;
      if (!cluster_.alive(id)) Restart(id);
      // Reports the completions that were withheld from the core.
      for (const Mark& mark : std::exchange(cluster_.marks(id), {})) {
        cluster_.NotifyDurable(id, mark);
      }
    }
    for (std::size_t id = 1; id <= cluster_.size(); ++id) {
      for (std::size_t peer = 1; peer <= cluster_.size() && cluster_.alive(id); ++peer) {
        ReportTrueLiveness(id, peer);
      }
    }
    std::size_t leader = 0;
    for (int tick = 0; tick < 200; ++tick) {
      cluster_.TickAll();
      if (!cluster_.violation().empty()) return cluster_.violation() + " while healing";
      if (leader == 0) {
        for (std::size_t id = 1; id <= cluster_.size(); ++id) {
          if (!cluster_.alive(id) || !cluster_.raft(id).is_leader()) continue;
          if (cluster_.Propose(id, "last")) leader = id;
        }
      } else if (!cluster_.raft(leader).is_leader()) {
        leader = 0;
      } else if (AllApplied(leader)) {
        return "";
      }
    }
    std::string state = "no progress:";
    for (std::size_t id = 1; id <= cluster_.size(); ++id) {
      if (cluster_.alive(id)) state += "\n" + cluster_.raft(id).DebugString();
    }
    return state;
  }

  bool AllApplied(std::size_t leader) {
    const LogId last = cluster_.raft(leader).tail().last();
    const Configuration& all = cluster_.raft(leader).configuration();
    // A membership change is still in progress.
    if (all.auto_leave || !all.IsVoter(PeerId(leader))) return false;
    for (PeerId member : all.Members()) {
      const std::size_t id = member.value();
      if (cluster_.machine(id).applied != last) return false;
      const testing::MachineState& state = cluster_.machine(id);
      if (!state.witness && state.hash != cluster_.machine(leader).hash) return false;
    }
    return true;
  }

  SeededRandom random_;
  TestCluster cluster_;
  std::uint64_t loss_ = 0;        // The percentage of messages that are dropped.
  std::uint64_t duplicates_ = 0;  // The percentage of messages that are duplicated.
  bool reorder_ = false;
  bool crashes_ = false;
  bool partitions_ = false;
  bool slow_disks_ = false;
  bool compacts_ = false;
  bool transfers_ = false;
  bool without_lease_ = false;
  bool changes_ = false;
  bool priorities_ = false;
  bool limits_ = false;
  // The (observer, peer) pairs in which the observer has not been told yet that the peer has
  // restarted.
  std::set<std::pair<std::size_t, std::size_t>> restarted_ = {};
  std::size_t max_impaired_ = 0;  // How many nodes may be impaired at the same time.
  int changes_made_ = 0;
  int losses_ = 0;
  std::uint64_t proposals_ = 0;
};

TEST(RaftRandom, SafeUnderFaultsAndLiveAfterThem) {
  const char* one = std::getenv("RUTILE_SEED");
  const std::uint64_t first = FromEnvironment("RUTILE_SEED", 1);
  const std::uint64_t seeds = one != nullptr ? 1 : 400 * FromEnvironment("RUTILE_TEST_SCALE", 1);
  int changes = 0;
  int losses = 0;
  for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
    ChaosRun chaos(seed);
    const std::string failure = chaos.Run(kSteps);
    if (!failure.empty() && one != nullptr) std::cerr << chaos.Trace();
    ASSERT_EQ("", failure) << "RUTILE_SEED=" << seed;
    changes += chaos.changes_made();
    losses += chaos.losses();
  }
  EXPECT_TRUE(one != nullptr || changes > 200) << changes << " membership changes";
  EXPECT_TRUE(one != nullptr || losses > 100) << losses << " losses of durable entries";
}

// If this fails, seeds cannot reproduce failures.
TEST(RaftRandom, SameSeedSameRun) {
  const auto run = [](std::uint64_t seed) {
    ChaosRun chaos(seed);
    EXPECT_EQ("", chaos.Run(kSteps));
    return std::pair(chaos.Fingerprint(), chaos.Trace());
  };
  EXPECT_EQ(run(7), run(7));
  EXPECT_NE(run(7), run(8));
}

}  // namespace
}  // namespace rutile::raft
