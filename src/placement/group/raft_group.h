#pragma once

#include <memory>
#include <optional>
#include <string>

#include "base/ids.h"
#include "base/task.h"
#include "placement/state.h"
#include "store/apply/state_machine.h"
#include "store/read/read_delegate.h"
#include "store/region/region_error.h"

namespace rutile::placement {

// This node's replica of placement's Raft group. The components of placement reach the log and the
// replicated state only through this interface, so their tests need no store.
//
// Implementations are thread-safe. A callback may run before the call returns.
class RaftGroup {
 public:
  using CatchUpDone = UniqueFunction<void(std::optional<store::RegionError>)>;

  virtual ~RaftGroup() = default;

  // Returns the state that the replica has applied, which may be stale.
  virtual std::shared_ptr<const State> View() const = 0;

  // Returns the replica's term, leader and lease, or nullopt if this node has no replica.
  virtual std::optional<store::LeaseState> GetLeaseState() const = 0;

  // Calls `done` once View() includes every write that was acknowledged before this call.
  virtual void CatchUp(CatchUpDone done) = 0;

  // Proposes an encoded command, in `term` only unless that is zero. If the replica steps down
  // before the outcome is known, `on_step_down` runs immediately and `done` later. `on_step_down`
  // may be empty.
  virtual void Propose(Term term, std::string command, store::WriteDone done,
                       Task on_step_down) = 0;

  // Returns the replica's term if it considers itself the leader. It may have been deposed.
  std::optional<Term> LeaderTerm() const {
    const std::optional<store::LeaseState> replica = GetLeaseState();
    if (!replica || !replica->is_leader) return std::nullopt;
    return replica->term;
  }
  bool IsLeader() const { return LeaderTerm().has_value(); }
};

}  // namespace rutile::placement
