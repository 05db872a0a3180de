#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <utility>
#include <variant>

#include "base/random.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"
#include "raft/raft.h"
#include "store/admin/membership.h"
#include "store/liveness/store_heartbeat.h"
#include "store/options.h"
#include "store/region/region.h"

namespace rutile::store::testing {

// A fixture for testing the components of a replica. It has the Raft core of peer 1 in a group of
// three, and the StoreLiveness of its node. There is no store; the test simulates the other peers,
// the disk and apply.
class LonePeer : public ::testing::Test {
 protected:
  static constexpr PeerId kSelf{1};

  // Peer n is on store n.
  static Region ThreeVoters() {
    return {.id = RegionId(7),
            .epoch = {1, 1},
            .peers = {{PeerId(1), StoreId(1)}, {PeerId(2), StoreId(2)}, {PeerId(3), StoreId(3)}}};
  }
  static raft::Message From(std::uint64_t peer, raft::MessageType type, Term term) {
    return {.type = type, .from = PeerId(peer), .to = kSelf, .term = term};
  }

  LonePeer() {
    liveness_.Start();
    Wait(Milliseconds(1));
  }

  Instant Now() const { return clock_.Now(); }
  void Wait(Duration duration) { world_.RunFor(duration); }

  // Delivers a store heartbeat that echoes this store's first one, with support in `epoch`.
  void ReceiveStoreHeartbeat(std::uint64_t store, std::uint64_t epoch = 5) {
    liveness_.OnHeartbeat(
        StoreId(store),
        {.incarnation = store,
         .number = ++heartbeats_,
         .support = Support{.incarnation = kIncarnation, .number = 1, .epoch = epoch}});
  }

  void Follow(std::uint64_t leader, Term term) {
    RecordEffects(raft_.Step(Now(), From(leader, raft::MessageType::kHeartbeat, term)));
    Persist();
  }
  // Wins an election, and replicates and applies the term's first entry.
  void Lead() {
    RecordEffects(raft_.Campaign(Now()));
    Persist();
    raft::Message vote = From(2, raft::MessageType::kVoteReply, raft_.term());
    vote.granted = true;
    RecordEffects(raft_.Step(Now(), vote));
    Persist();
    Acknowledge(2);
    Acknowledge(3);
    Apply();
  }
  LogId Propose() {
    auto [outcome, effects] = raft_.Propose(Now(), {Bytes("command")});
    RecordEffects(effects);
    return std::get<raft::Proposed>(outcome).id;
  }
  // Proposes an entry, persists it, has peer 2 acknowledge it, and applies it. Peer 3 falls behind.
  LogId Replicate() {
    const LogId id = Propose();
    Persist();
    Acknowledge(2);
    Apply();
    return id;
  }
  void Persist() {
    while (unpersisted_)
      RecordEffects(raft_.OnDurable(Now(), *std::exchange(unpersisted_, std::nullopt)));
  }
  void Acknowledge(std::uint64_t peer) {
    raft::Message reply = From(peer, raft::MessageType::kAppendReply, raft_.term());
    reply.match = raft_.tail().last().index;
    RecordEffects(raft_.Step(Now(), reply));
  }
  void Apply() { RecordEffects(raft_.OnApplied(Now(), raft_.tail().applying())); }
  void RecordEffects(const raft::Effects& effects) {
    if (effects.write) unpersisted_ = effects.write->log.mark;
  }

  static constexpr std::uint64_t kIncarnation = 77;

  ReplicaOptions options_;
  Region region_ = ThreeVoters();
  sim::World world_{1};
  sim::SimClock clock_{world_};
  sim::SimExecutor executor_{world_, clock_, "region"};
  StoreLiveness liveness_{{},
                          {.clock = clock_,
                           .executors = {&executor_},
                           .send = [](StoreId, const StoreHeartbeat&) {},
                           .on_change = [](StoreId, bool) {}},
                          kIncarnation};
  SeededRandom random_{1};
  raft::Raft raft_{{.id = kSelf, .quiet = true, .node_leases = true},
                   {.configuration = ConfigurationOf(region_), .fresh = true},
                   random_,
                   clock_.Now()};

 private:
  std::optional<raft::Mark> unpersisted_;
  std::uint64_t heartbeats_ = 0;
};

}  // namespace rutile::store::testing
