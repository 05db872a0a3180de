#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "base/diagnostics/log.h"
#include "base/time.h"
#include "env/env.h"
#include "raft/raft.h"
#include "store/admin/group_members.h"
#include "store/admin/split_merge_state.h"
#include "store/replica/proposals.h"
#include "store/replica/replica_requests.h"

namespace rutile::store {

// Checks a split, a merge step or a membership change against the leader's state, and appends it to
// the log. It completes a request that it refuses, and returns the Raft core's effects.
//
// Each command is proposed alone. It needs no admission permit, so that an overloaded region can
// still be split, moved or released from a merge.
//
// Not thread-safe: Replica creates one on its executor for each request, after it has checked the
// request's epoch and its own leadership.
class AdminProposer {
 public:
  struct Context {
    raft::Raft& raft;
    GroupMembers& members;
    SplitMergeState& split_merge;
    Proposals& proposals;
    Executor& executor;
    Logger& logger;
    Instant now = {};
    std::size_t max_entry_bytes = 0;
    bool is_damaged = false;  // See LeaderView.
  };

  explicit AdminProposer(const Context& context) : context_(context) {}

  raft::Effects Propose(SplitRequest request);
  raft::Effects Propose(MergeRequest request);
  raft::Effects Propose(ChangeRequest request);

 private:
  struct Appended {
    std::optional<LogId> id = {};  // It is nullopt if `done` has got an error.
    raft::Effects effects = {};
  };
  Appended Append(std::string payload, WriteDone done);
  const Region& region() const { return context_.members.region(); }

  Context context_;
};

}  // namespace rutile::store
