#include "raft/conf_change.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"

namespace rutile::raft {
namespace {

using Ids = PeerIds;

bool Includes(const Ids& ids, PeerId id) { return std::binary_search(ids.begin(), ids.end(), id); }

void Add(Ids& ids, PeerId id) {
  const auto at = std::lower_bound(ids.begin(), ids.end(), id);
  if (at == ids.end() || *at != id) ids.insert(at, id);
}

void Remove(Ids& ids, PeerId id) {
  const auto at = std::lower_bound(ids.begin(), ids.end(), id);
  if (at != ids.end() && *at == id) ids.erase(at);
}

Status Reject(std::string_view why) { return Status(Code::kFailedPrecondition, why); }

// Applies one step to `to`. In a joint configuration only the incoming set changes, so an outgoing
// voter remains a member whatever the step says.
void ApplyStep(Configuration& to, const ChangeStep& step) {
  const PeerId id = step.peer;
  if (id.IsZero()) return;
  switch (step.kind) {
    case ChangeStep::Kind::kAddVoter:
      Remove(to.learners, id);
      Remove(to.learners_next, id);
      return Add(to.voters, id);
    case ChangeStep::Kind::kAddLearner:
      Remove(to.voters, id);
      return Add(Includes(to.outgoing, id) ? to.learners_next : to.learners, id);
    case ChangeStep::Kind::kRemove:
      Remove(to.voters, id);
      Remove(to.learners, id);
      return Remove(to.learners_next, id);
    case ChangeStep::Kind::kUpdate: return;
    case ChangeStep::Kind::kAddWitness: Add(to.witnesses, id); return Add(to.voters, id);
  }
  RUTILE_UNREACHABLE();
}

// Rejects a step that would turn a witness into a full peer or the reverse. A log without payloads
// must never be mistaken for a complete one.
Status CheckWitnessUnchanged(const Configuration& from, const ChangeStep& step) {
  const bool is_witness = from.IsWitness(step.peer);
  switch (step.kind) {
    case ChangeStep::Kind::kAddVoter:
    case ChangeStep::Kind::kAddLearner:
      if (!is_witness) return {};
      return Reject("peer " + ToString(step.peer) +
                    " is a witness and has no data: add a peer with a new id and remove this one");
    case ChangeStep::Kind::kAddWitness:
      if (is_witness || !from.IsMember(step.peer)) return {};
      return Reject("peer " + ToString(step.peer) +
                    " is a member with data: a witness needs a new peer id");
    case ChangeStep::Kind::kRemove:
    case ChangeStep::Kind::kUpdate: return {};
  }
  RUTILE_UNREACHABLE();
}

// Applies `steps` to `to` and validates the result. `from` is the configuration in effect.
Result<Configuration> ApplySteps(const Configuration& from, Configuration to,
                                 const std::vector<ChangeStep>& steps) {
  for (std::size_t i = 0; i < steps.size(); ++i) {
    RUTILE_RETURN_IF_ERROR(CheckWitnessUnchanged(from, steps[i]));
    const bool witness = steps[i].kind == ChangeStep::Kind::kAddWitness;
    for (std::size_t j = 0; j < i; ++j) {
      const bool adds = steps[j].kind == ChangeStep::Kind::kAddVoter ||
                        steps[j].kind == ChangeStep::Kind::kAddLearner;
      const bool added_witness = steps[j].kind == ChangeStep::Kind::kAddWitness;
      const bool adds_here = steps[i].kind == ChangeStep::Kind::kAddVoter ||
                             steps[i].kind == ChangeStep::Kind::kAddLearner;
      if (steps[j].peer != steps[i].peer || steps[i].peer.IsZero()) continue;
      if ((witness && adds) || (added_witness && adds_here)) {
        return Reject("peer " + ToString(steps[i].peer) +
                      " cannot be added both as a witness and as a peer with data");
      }
    }
    ApplyStep(to, steps[i]);
  }
  erase_if(to.witnesses, [&to](PeerId id) { return !to.IsVoter(id); });
  if (to.voters.empty()) return Reject("no voter would be left");
  for (const Ids* voters : {&to.voters, &to.outgoing}) {
    const auto witnesses = std::count_if(voters->begin(), voters->end(),
                                         [&to](PeerId id) { return to.IsWitness(id); });
    if (static_cast<std::size_t>(witnesses) <= voters->size() / 2) continue;
    return Reject("a quorum could consist of witnesses only, which store no data");
  }
  RUTILE_CHECK(to.IsValid(), ToString(to));
  return to;
}

}  // namespace

Result<Configuration> ApplySimpleChange(const Configuration& from,
                                        const std::vector<ChangeStep>& steps) {
  if (from.IsJoint()) return Reject("a joint configuration must be left first");
  RUTILE_ASSIGN_OR_RETURN(Configuration to, ApplySteps(from, from, steps));
  // Majorities of two sets are only guaranteed to overlap if the sets differ in at most one member
  // (Raft 4.1).
  Ids changed;
  std::set_symmetric_difference(from.voters.begin(), from.voters.end(), to.voters.begin(),
                                to.voters.end(), std::back_inserter(changed));
  if (changed.size() > 1) {
    return Reject("more than one voter changes, which takes a joint configuration");
  }
  return to;
}

Result<Configuration> EnterJoint(const Configuration& from, const std::vector<ChangeStep>& steps,
                                 bool auto_leave) {
  if (from.IsJoint()) return Reject("the configuration is joint already");
  if (from.voters.empty()) return Reject("there are no voters to decide with");
  Configuration joint = from;
  joint.outgoing = joint.voters;
  joint.auto_leave = auto_leave;
  return ApplySteps(from, std::move(joint), steps);
}

Result<Configuration> LeaveJoint(const Configuration& from) {
  if (!from.IsJoint()) return Reject("the configuration is not joint");
  Configuration to{.voters = from.voters, .learners = from.learners};
  for (PeerId id : from.learners_next) Add(to.learners, id);
  for (PeerId id : from.witnesses) {
    if (to.IsVoter(id)) Add(to.witnesses, id);
  }
  RUTILE_CHECK(to.IsValid(), ToString(from));
  return to;
}

Result<Configuration> Apply(const Configuration& from, const ConfigurationChange& change) {
  if (change.steps.empty()) return LeaveJoint(from);
  switch (change.transition) {
    case Transition::kAuto:
      if (change.steps.size() == 1) return ApplySimpleChange(from, change.steps);
      return EnterJoint(from, change.steps, true);
    case Transition::kImplicit: return EnterJoint(from, change.steps, true);
    case Transition::kExplicit: return EnterJoint(from, change.steps, false);
  }
  RUTILE_UNREACHABLE();
}

std::string ToString(const ChangeStep& step) {
  switch (step.kind) {
    case ChangeStep::Kind::kAddVoter: return "voter " + ToString(step.peer);
    case ChangeStep::Kind::kAddLearner: return "learner " + ToString(step.peer);
    case ChangeStep::Kind::kRemove: return "remove " + ToString(step.peer);
    case ChangeStep::Kind::kUpdate: return "update " + ToString(step.peer);
    case ChangeStep::Kind::kAddWitness: return "witness " + ToString(step.peer);
  }
  RUTILE_UNREACHABLE();
}

}  // namespace rutile::raft
