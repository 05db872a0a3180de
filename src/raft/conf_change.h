#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "raft/types.h"

namespace rutile::raft {

// Membership changes, as pure functions from one configuration to the next. They know nothing about
// logs, roles or time; Raft::ProposeChange() decides when a change is allowed. They follow Raft 4.
// Steps have the same order and effect as in etcd's confchange package, so its test suites apply.

// A change to the membership of one peer, like etcd's ConfChangeSingle.
struct ChangeStep {
  enum class Kind : std::uint8_t {
    // Adds a voter or promotes a learner. Has no effect on a voter.
    kAddVoter,
    // Adds a learner or demotes a voter. An outgoing voter of a joint configuration becomes a
    // learner only when that configuration is left.
    kAddLearner,
    kRemove,  // Has no effect if the peer is not a member.
    kUpdate,  // Changes nothing. The entry only carries a context to the state machine.
    // Adds a witness, which is a voter that stores no data. A member can never become a witness or
    // stop being one. It must be removed and replaced by a peer with a new id.
    kAddWitness,
  };
  Kind kind = Kind::kAddVoter;
  PeerId peer = {};  // A step with a zero id is ignored.

  friend bool operator==(const ChangeStep&, const ChangeStep&) = default;
};

// Selects whether a change uses joint consensus, and how the joint configuration is left.
enum class Transition : std::uint8_t {
  kAuto,      // A single step is applied directly. Several steps are treated as kImplicit.
  kImplicit,  // Enters a joint configuration, which the leader leaves automatically.
  kExplicit,  // Enters a joint configuration, which a later change without steps leaves.
};

// An atomic membership change, like etcd's ConfChangeV2.
struct ConfigurationChange {
  Transition transition = Transition::kAuto;
  // The steps are applied in order. An empty list leaves the joint configuration.
  std::vector<ChangeStep> steps = {};
  std::string context = {};  // Stored in the entry, and opaque to the core.
};

// The functions below return kFailedPrecondition, with the reason, for a change that Raft 4 does
// not allow. A returned configuration is valid, and each of its quorums intersects each quorum of
// `from`.

// Applies `steps` without joint consensus. At most one voter may change, and any number of
// learners. Fails if `from` is joint.
Result<Configuration> ApplySimpleChange(const Configuration& from,
                                        const std::vector<ChangeStep>& steps);
// Returns a joint configuration. The voters of `from` become its outgoing set, and `steps` produce
// its incoming set.
Result<Configuration> EnterJoint(const Configuration& from, const std::vector<ChangeStep>& steps,
                                 bool auto_leave);
// Drops the outgoing set of the joint configuration `from`, and turns learners_next into learners.
Result<Configuration> LeaveJoint(const Configuration& from);
// Calls whichever of the three functions above `change` asks for.
Result<Configuration> Apply(const Configuration& from, const ConfigurationChange& change);

// Returns a string such as "voter 3", "learner 3" or "witness 3".
std::string ToString(const ChangeStep& step);

// Former name of ApplySimpleChange(), kept for compatibility.
inline Result<Configuration> ChangeAtOnce(const Configuration& from,
                                          const std::vector<ChangeStep>& steps) {
  return ApplySimpleChange(from, steps);
}

}  // namespace rutile::raft
