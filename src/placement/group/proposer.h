#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "placement/cluster/store_tracker.h"
#include "placement/command.h"
#include "placement/group/leader_relay.h"
#include "placement/group/leadership.h"
#include "placement/group/raft_group.h"

namespace rutile::placement {

// Proposes commands to placement's Raft log from any member.
//
// A command is checked against the limits in command_limits.h and forwarded to the leader. The
// leader checks it again, and proposes it only at a cluster version at which every node can apply
// it. It raises the version first if that is needed and all nodes support the new one.
//
// Thread-safe.
class Proposer {
 public:
  using Done = UniqueFunction<void(Result<std::string>)>;
  using IdsDone = UniqueFunction<void(Result<std::uint64_t>)>;

  // The references must outlive the object.
  Proposer(RaftGroup& group, const Leadership& leadership, LeaderRelay& relay, StoreTracker& stores)
      : group_(group), leadership_(leadership), relay_(relay), stores_(stores) {}

  // Replicates `command` and passes its result to `done`. If there is no leader, it waits for one
  // for a few seconds. kUnavailable means that the command was not executed, and kDeadlineExceeded
  // that its outcome is unknown.
  void Execute(const Command& command, Done done);

  // Like Execute(), for a decision that this node has made as the leader of `term`. The command is
  // never forwarded: it enters the log in that term or not at all.
  void ExecuteInTerm(Term term, const Command& command, Done done);

  // On the leader, stores `count` as the replica count, unless the log already has one or one is
  // being proposed. It reports no outcome, so the caller repeats it until the state has a count.
  void ProposeDefaultReplicas(std::uint64_t count);

  // Allocates `count` consecutive ids and passes the first to `done`. It fails like Execute().
  void NewIds(std::uint64_t count, IdsDone done);

  // The leader's side of Execute(): proposes an encoded command that the relay has delivered.
  void Serve(std::string command, LeaderRelay::Done done);

 private:
  // Raises the cluster version to `needed` if all nodes support it, and then proposes `command`.
  void RaiseAndReplicate(std::uint64_t needed, std::string command, LeaderRelay::Done done);
  // If `command` makes a store a tombstone, or decommissions one that has never reported to this
  // node, excludes that store from the version agreement and returns true. Otherwise a lost store
  // could block the very command that removes it.
  bool ExcludeRemovedStore(std::string_view command);
  void Replicate(std::string command, LeaderRelay::Done done, Term term = {});

  RaftGroup& group_;
  const Leadership& leadership_;
  LeaderRelay& relay_;
  StoreTracker& stores_;
  // While the state has no replica count, only one command that sets it may be in flight.
  // Otherwise the default could follow an operator's count in the log, and replace it.
  std::atomic<bool> is_first_count_in_flight_ = false;
};

}  // namespace rutile::placement
