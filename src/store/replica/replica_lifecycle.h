#pragma once

#include <functional>
#include <optional>
#include <string>
#include <variant>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/random.h"
#include "base/time.h"
#include "raft/raft.h"
#include "store/admin/group_members.h"
#include "store/admin/split_merge_state.h"
#include "store/liveness/store_heartbeat.h"
#include "store/peer_message.h"
#include "store/repair/rebuild_state.h"
#include "store/replica/teardown.h"

namespace rutile::store {

// The inputs of ReplicaLifecycle.
namespace lifecycle {

// The state of the replica's data has changed. Unless it is intact, the replica gives up leadership
// and asks to be rebuilt.
struct DataChecked {
  DataState state = DataState::kIntact;
};
// Apply has hit damaged data, and has stopped for good.
struct ApplyStuck {};
// The timer of Effects::starts_query_timer has expired.
struct QueryTimer {};
// A damaged follower on store `from` asks this leader whether it may be rebuilt.
struct Query {
  StoreId from = {};
  RebuildQuery query = {};
};
// The peer is no longer a member, whatever the known descriptors say.
struct Removed {};
// Another store has applied this descriptor.
struct RemoteRegion {
  Region region = {};
};
// The replica may have applied its own removal, or all that its retirement waits for.
struct Applied {};
// The target on this store is about to apply the commit of `merge`, and needs the replica's data.
struct MergeCommitted {
  PendingMerge merge = {};
};

using Event = std::variant<DataChecked, ApplyStuck, QueryTimer, Query, RebuildPermit, Removed,
                           RemoteRegion, Applied, MergeCommitted>;

}  // namespace lifecycle

// Decides when a replica ends: because its peer was removed, because a merge target takes over its
// data, or because its data are damaged and must be rebuilt.
//
// Like the Raft core, it takes one event at a time, does no I/O, and returns effects for Replica to
// carry out. RebuildState has the rules of a rebuild, and Teardown the steps of a shutdown.
//
// Not thread-safe: owned by Replica and used on its executor.
class ReplicaLifecycle {
 public:
  // The rest of the replica at the time of an event.
  struct Context {
    const raft::Raft& raft;
    GroupMembers& members;
    SplitMergeState& split_merge;
    const StoreLiveness& liveness;
    Random& random;
    Logger& logger;
    Instant now = {};
    bool is_installing = false;
    // Returns whether the target's replica on this store may still commit the merge from its log.
    std::function<bool(const PendingMerge&)> may_commit_merge = {};
  };
  struct Message {
    StoreId to = {};
    std::string bytes = {};
  };
  // Replica carries these out in order.
  struct Effects {
    bool updates_priority = false;    // The result of is_damaged() may have changed.
    bool starts_query_timer = false;  // A lifecycle::QueryTimer must follow after a while.
    std::optional<Message> message = {};
    RegionId refused_merge_target = {};  // If nonzero, this target cannot get the replica's data.
    // If set, is_stopped() has become true, and the replica must fail its requests and end apply.
    std::optional<Teardown::Disposal> stop = {};
  };

  Effects Step(const lifecycle::Event& event, const Context& context);

  bool is_stopped() const { return teardown_.is_stopped(); }
  bool is_retiring() const { return teardown_.is_retiring(); }
  bool is_damaged() const { return rebuild_.is_damaged(); }
  bool is_apply_stuck() const { return rebuild_.is_apply_stuck(); }
  RebuildState& rebuild() { return rebuild_; }
  Teardown& teardown() { return teardown_; }

 private:
  Effects On(const lifecycle::DataChecked& event, const Context& context);
  Effects On(const lifecycle::ApplyStuck& event, const Context& context);
  Effects On(const lifecycle::QueryTimer& event, const Context& context);
  Effects On(const lifecycle::Query& event, const Context& context);
  Effects On(const RebuildPermit& permit, const Context& context);
  Effects On(const lifecycle::Removed& event, const Context& context);
  Effects On(const lifecycle::RemoteRegion& event, const Context& context);
  Effects On(const lifecycle::Applied& event, const Context& context);
  Effects On(const lifecycle::MergeCommitted& event, const Context& context);

  bool MayRebuild(const Context& context) const;
  std::optional<Message> NextQuery(const Context& context);
  // Stops the replica, unless it must first apply what it knows to be committed.
  Effects Retire(const Context& context);
  Effects Stop(Teardown::Disposal disposal);

  RebuildState rebuild_;
  Teardown teardown_;
};

}  // namespace rutile::store
