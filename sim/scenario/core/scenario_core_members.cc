// The verbs of `level: core` for membership changes.

#include <array>
#include <utility>

#include "sim/scenario/core/scenario_core.h"

namespace rutile::sim {

using raft::ChangeStep;
using raft::ConfigurationChange;
using raft::Transition;

Result<ConfigurationChange> CoreLevel::ReadChange(ScenarioWords& words) {
  static constexpr std::array<std::pair<std::string_view, ChangeStep::Kind>, 4> kSteps = {
      {{"voter", ChangeStep::Kind::kAddVoter},
       {"learner", ChangeStep::Kind::kAddLearner},
       {"remove", ChangeStep::Kind::kRemove},
       {"update", ChangeStep::Kind::kUpdate}}};
  ConfigurationChange change;
  if (words.Accept("leave")) return change;
  for (bool found = true; found;) {
    found = false;
    for (const auto& [name, kind] : kSteps) {
      if (!words.Accept(name)) continue;
      found = true;
      RUTILE_ASSIGN_OR_RETURN(const std::size_t peer, words.Node());
      change.steps.push_back({.kind = kind, .peer = PeerId(peer)});
    }
  }
  if (change.steps.empty()) return words.Expected("voter, learner, remove, update or leave");
  if (!words.Accept("joint")) return change;
  change.transition = Transition::kImplicit;
  if (!words.Accept("until")) return change;
  RUTILE_RETURN_IF_ERROR(words.Require("left"));
  change.transition = Transition::kExplicit;
  return change;
}

void CoreLevel::AddMemberVerbs() {
  AddVerb("change",
          "NODE STEP... [joint [until left]] [refused \"WHY\"] | NODE leave [refused \"WHY\"]",
          "proposes a membership change on the leader; with `refused` it must be rejected with "
          "that message. A STEP is `voter NODE`, `learner NODE` (adds, promotes or demotes), "
          "`remove NODE` or `update NODE`. A single step is a simple change. Several steps, or "
          "`joint`, use a joint configuration, which the leader leaves automatically or, with "
          "`until left`, on `change NODE leave`",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const ConfigurationChange change, ReadChange(words));
            if (!words.Accept("refused")) {
              return MakeAction([=, this] { return Change(node, change); });
            }
            RUTILE_ASSIGN_OR_RETURN(const std::string why, words.QuotedString());
            return MakeAction([=, this] { return ExpectChangeRejected(node, change, why); });
          });
  AddVerb("wipe", "NODE",
          "kills the process and erases its disk, so that it restarts with no state",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] { return Wipe(node); });
          });
}

}  // namespace rutile::sim
