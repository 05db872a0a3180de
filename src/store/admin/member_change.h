#pragma once

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "base/status.h"
#include "base/task.h"
#include "raft/conf_change.h"
#include "raft/peer_status.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::raft {
class Raft;
}

namespace rutile::store {

// One step of a membership change. It adds, removes or changes the role of one peer.
struct MemberStep {
  enum class Kind : std::uint8_t {
    // `peer` must be new: its id is higher than any the region has had, and its store has no peer
    // of the region.
    kAddLearner,
    kPromote,  // A learner becomes a voter.
    kDemote,   // A voter becomes a learner.
    kRemove,
  };
  Kind kind = Kind::kAddLearner;
  Peer peer = {};  // The store is set only for kAddLearner.

  friend bool operator==(const MemberStep&, const MemberStep&) = default;
};

// The outcome of a membership change. An OK status means that the leader has applied it. After a
// change with several steps, the group still has to leave the joint configuration, which it does
// automatically. kUnavailable means that a retry may succeed, and kFailedPrecondition that the
// request is invalid.
using ChangeOutcome = std::variant<Status, RegionError>;
using ChangeDone = UniqueFunction<void(ChangeOutcome)>;

// The part of a leader's state that decides whether a membership change is safe now.
struct LeaderView {
  PeerId self = {};
  std::vector<raft::PeerStatus> peers = {};  // Excludes the leader itself.
  Index configuration_since = {};            // The index of the newest configuration entry.
  // The commit index of at most one election timeout ago. A peer whose log has reached it counts as
  // caught up.
  Index catch_up_index = {};
  bool is_damaged = false;  // The leader cannot read all of its data.
};
LeaderView MakeLeaderView(const raft::Raft& leader);

// Validates `steps` against `region` and its leader's `view`, and converts them into one atomic
// configuration change. A single step takes effect directly. Several steps use a joint
// configuration.
//
// The rules are stricter than Raft's, so that the group cannot stall and a removed peer cannot
// return:
//   - A new peer starts as a learner. It is promoted only when its log contains the current
//     configuration and it has caught up. So no peer votes before it has data, and a snapshot never
//     waits for a commit that waits for that snapshot.
//   - The remaining voters must include a majority that is responsive and caught up. Otherwise the
//     group would stall until its slowest member catches up, or forever.
//   - While a running replica reports damage, no running peer with intact data is removed.
//   - Peer ids only increase, so a later id on a store proves that the earlier peer was removed.
//   - A store gets a new peer only after the removal of its previous one is applied.
Result<raft::ConfigurationChange> PlanChange(const Region& region,
                                             const std::vector<MemberStep>& steps,
                                             const LeaderView& view);

// Returns whether a majority of the voters is responsive and caught up without `peer`, so that the
// group stays available while `peer` is not.
bool HasQuorumWithout(const Region& region, PeerId peer, const LeaderView& view);

// Returns a description such as "learner 1003 on store 4" or "remove 101".
std::string ToString(const MemberStep& step);

}  // namespace rutile::store
