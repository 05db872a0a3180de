#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "placement/cluster/heartbeats.h"
#include "placement/cluster/membership.h"
#include "placement/cluster/region_directory.h"
#include "placement/cluster/store_tracker.h"
#include "placement/cluster/version_raiser.h"
#include "placement/etcd/lessor.h"
#include "placement/etcd/watchers.h"
#include "placement/group/leader_relay.h"
#include "placement/group/leadership.h"
#include "placement/group/proposer.h"
#include "placement/group/raft_group.h"
#include "placement/state_machine.h"
#include "placement/tso/clock_sync.h"
#include "placement/tso/cluster_clock.h"
#include "placement/tso/timestamp_relay.h"
#include "placement/tso/tso.h"
#include "store/region_access.h"

namespace rutile::store {
class Store;
}

namespace rutile::placement {

class Timekeeper;

// This node's part of the placement service, which takes the place of PD.
//
// Durable data, such as stores, ids, safe points and etcd keys, is replicated by a Raft group of
// its own (see State). Routes and the status of stores come from heartbeats and exist only in
// memory. This class connects the components in group/, cluster/, tso/ and etcd/ with each other
// and with the store, and runs their timers.
//
// Thread-safe. Callbacks run without a lock held, on the caller's thread or a store executor.
class Placement {
 public:
  struct Options {
    ClusterId cluster = {};
    Membership::Options membership = {};  // Its callbacks run on the control executor.
    Heartbeats::Options heartbeats = {};
    Duration heartbeat_interval = Seconds(1);
    std::uint64_t process = 0;  // A random number that identifies this process.
  };
  // Tasks on these executors must not block.
  struct Executors {
    Executor& control;   // Sends heartbeats and runs timers.
    Executor& requests;  // Notifies etcd watchers.
  };

  // The references must outlive the object.
  Placement(Options options, store::Store& store, StateMachine& machine, ClusterClock& clock,
            Executors executors);

  // Starts the heartbeats and timers. `regions` are those that are known without a heartbeat.
  void Start(const std::vector<store::Region>& regions);
  // Handles a datagram if it belongs to Heartbeats or TimestampRelay, and ignores it otherwise.
  void OnDatagram(StoreId from, const store::Datagram& datagram);

  // --- The components.

  Timekeeper& timekeeper() { return *timekeeper_; }
  const ClusterClock& clock() const { return clock_; }
  Tso& tso() { return tso_; }
  TimestampRelay& timestamp_relay() { return timestamp_relay_; }
  Lessor& lessor() { return lessor_; }
  EtcdWatchers& watchers() { return watchers_; }
  Membership& membership() { return membership_; }
  Heartbeats& heartbeats() { return heartbeats_; }
  VersionRaiser& version_raiser() { return version_raiser_; }
  const StoreTracker& store_tracker() const { return store_tracker_; }
  const RegionDirectory& regions() const { return regions_; }

  // --- The cluster and its nodes. See Membership, StoreTracker and Leadership for the contracts.

  ClusterId cluster() const { return cluster_; }
  StoreId self() const { return membership_.self().id; }
  std::vector<Member> members() const { return membership_.members(); }
  std::vector<Member> nodes() const { return membership_.nodes(); }
  std::optional<Member> FindNode(StoreId store) const { return membership_.FindNode(store); }
  std::uint64_t replicas() const { return membership_.replicas(); }
  std::vector<StoreStatus> Stores(bool with_tombstones = false) const {
    return store_tracker_.Stores(with_tombstones);
  }
  std::optional<Member> Leader() const { return leadership_.Leader(); }
  bool IsLeader() const { return group_.IsLeader(); }
  Status NotLeader() const { return leadership_.NotLeader(); }

  // --- The replicated state. Any member serves these calls.

  // Returns the state that this node has applied, which may be stale.
  std::shared_ptr<const State> View() const { return group_.View(); }
  // A linearizable read: the state includes every command that was acknowledged before the call.
  using ViewDone = UniqueFunction<void(Result<std::shared_ptr<const State>>)>;
  void CurrentView(ViewDone done);

  // See Proposer for the contracts of these three.
  void Execute(const Command& command, Proposer::Done done) {
    proposer_.Execute(command, std::move(done));
  }
  void ExecuteInTerm(Term term, const Command& command, Proposer::Done done) {
    proposer_.ExecuteInTerm(term, command, std::move(done));
  }
  void NewIds(std::uint64_t count, Proposer::IdsDone done) {
    proposer_.NewIds(count, std::move(done));
  }

  // Has the leader run Timekeeper::Accept().
  void AcceptClock(UniqueFunction<void(Status)> done);

 private:
  class StoreAdapter;

  LeaderRelay::Deps LeaderRelayDeps(store::Store& store, std::uint64_t process);
  TimestampRelay::Deps TimestampRelayDeps(store::Store& store, std::uint64_t process);
  std::optional<StoreId> LeaderStore() const;
  // Passes a request that a member has relayed to the component that serves it.
  void Serve(const LeaderRequest& request, LeaderRelay::Done done);

  void OnHeartbeatTimer();
  void OnMaintenanceTimer();
  // On the leader, replicates the replication factor if the state has none yet.
  void PersistReplicationFactor();

  const ClusterId cluster_;
  const Duration heartbeat_interval_;
  ClusterClock& clock_;
  Executor& control_;
  const std::shared_ptr<StoreAdapter> adapter_;
  RaftGroup& group_;  // Refers to `*adapter_`.

  // Each component depends only on those above it.
  Membership membership_;
  Leadership leadership_;
  ClockSync clock_sync_;
  StoreTracker store_tracker_;
  RegionDirectory regions_;
  LeaderRelay relay_;
  Proposer proposer_;
  Heartbeats heartbeats_;
  VersionRaiser version_raiser_;
  Tso tso_;
  TimestampRelay timestamp_relay_;
  Lessor lessor_;
  EtcdWatchers watchers_;
  std::shared_ptr<Timekeeper> timekeeper_;
};

}  // namespace rutile::placement
