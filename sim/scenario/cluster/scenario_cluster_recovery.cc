// The verbs and conditions for the loss of a majority and the recovery from it.

#include <map>
#include <utility>

#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"

namespace rutile::sim {
namespace {

using KeyOutcome = RecoveryOperator::KeyOutcome;

// Parses one or more node names, and returns the nodes counted from 0.
Result<std::set<std::size_t>> ReadLostNodes(ScenarioWords& words) {
  std::set<std::size_t> nodes;
  do {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    nodes.insert(node - 1);
  } while (!words.done() && words.Peek() != "refused" && words.Peek() != "stop-after");
  return nodes;
}

std::string NameOfOutcome(KeyOutcome announced) {
  return announced == KeyOutcome::kLost        ? "lost"
         : announced == KeyOutcome::kRecovered ? "salvaged"
                                               : "intact";
}

Status DeleteFilesIn(FileSystem& disk, const std::string& directory) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> names, disk.List(directory));
  const std::string prefix = directory + "/";
  for (const std::string& name : names) {
    if (!disk.List(prefix + name).ok()) RUTILE_RETURN_IF_ERROR(disk.Remove(prefix + name));
  }
  return {};
}

}  // namespace

void ClusterLevel::AddRecoveryVerbs() {
  AddVerb("lose", "NODE...", "kills the nodes permanently: they are not restarted at the end",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::set<std::size_t> lost, ReadLostNodes(words));
            return MakeAction([=, this] { Lose(lost); });
          });
  AddVerb("delete-log", "NODE", "deletes the files of the node's Raft log, as `rm wal/*` does",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] {
              return DeleteFilesIn(cluster_->machine(node - 1).disk(), options_.wal.directory);
            });
          });
  AddVerb("recover", "NODE... [stop-after N | refused]",
          "runs `rutile recover NODE... --yes`, which must succeed. With `stop-after` it is killed "
          "after N steps; with `refused` it must refuse to run",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::set<std::size_t> named, ReadLostNodes(words));
            std::optional<std::uint64_t> stop_after;
            const bool must_refuse = words.Accept("refused");
            if (!must_refuse && words.Accept("stop-after")) {
              RUTILE_ASSIGN_OR_RETURN(stop_after, words.Number());
            }
            return MakeAction([=, this] { return Recover(named, stop_after, must_refuse); });
          });
}

void ClusterLevel::Lose(const std::set<std::size_t>& lost) {
  for (const std::size_t node : lost) {
    cluster_->Kill(node);
    monitor_->MarkLost(node);
    lost_.insert(node);
  }
}

Status ClusterLevel::Recover(const std::set<std::size_t>& named,
                             std::optional<std::uint64_t> stop_after, bool must_refuse) {
  if (recovery_ == nullptr) recovery_ = std::make_unique<RecoveryOperator>(*world_, *cluster_);
  Status status = recovery_->Run({.nodes = named, .stop_after = stop_after});
  transcript_ += recovery_->TakeOutput() + "recover: " + status.ToString() + "\n";
  // Earlier writes to the announced ranges may be gone, so they count as unanswered.
  for (const std::unique_ptr<Call>& call : calls_) {
    if (call->outcome != "ok" || recovery_->OutcomeOf(call->key) == KeyOutcome::kIntact) continue;
    call->outcome = "unknown: its region was recovered";
    call->call.returned.reset();
  }
  if (must_refuse) {
    return status.code() == Code::kFailedPrecondition ? Status()
                                                      : Failure("recover did not refuse");
  }
  if (!stop_after) return status;
  return !status.ok() && recovery_->was_interrupted()
             ? Status()
             : Failure("recover ended before it was killed: " + status.ToString());
}

Result<std::optional<ScenarioCondition>> ClusterLevel::CompileRecoveryCondition(
    ScenarioWords& words) {
  using Compiled = std::optional<ScenarioCondition>;
  if (!words.Accept("announced")) return Compiled();
  RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
  for (const KeyOutcome expected :
       {KeyOutcome::kLost, KeyOutcome::kRecovered, KeyOutcome::kIntact}) {
    if (!words.Accept(NameOfOutcome(expected))) continue;
    return Compiled([=, this]() -> std::string {
      if (recovery_ == nullptr) return "`recover` has not been run";
      const KeyOutcome announced = recovery_->OutcomeOf(key);
      return announced == expected ? "" : key + " was announced as " + NameOfOutcome(announced);
    });
  }
  return words.Expected("lost, salvaged or intact");
}

}  // namespace rutile::sim
