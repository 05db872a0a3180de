#include "placement/cluster/command_events.h"

#include <string>
#include <utility>
#include <variant>

#include "base/diagnostics/event.h"
#include "placement/command.h"

namespace rutile::placement {
namespace {

struct StateChangeText {
  const char* message;
  const char* reason;
};

StateChangeText DescribeStateChange(StoreState from, StoreState to) {
  switch (to) {
    case StoreState::kPreparing: return {"node joined", "replacement"};
    case StoreState::kDraining: return {"node is draining", "requested"};
    case StoreState::kDecommissioning: return {"node is decommissioning", "removal or replacement"};
    case StoreState::kTombstone:
      return {"node was removed",
              from == StoreState::kDecommissioning ? "decommissioned" : "requested"};
    case StoreState::kServing: break;
  }
  return {"node is in service",
          from == StoreState::kPreparing ? "it has its share of the data" : "requested"};
}

void ReportCommand(const Command& command, const State& before, Logger& logger) {
  if (const auto* add = std::get_if<AddStore>(&command)) {
    if (before.stores.contains(add->store.id)) return;
    RUTILE_EVENT(logger, kInfo, kNode, "node joined", "requested",
                 {"store", ToString(add->store.id)}, {"address", add->store.address});
  } else if (const auto* set = std::get_if<SetStoreState>(&command)) {
    const StoreState from = before.StateOf(set->store);
    if (from == set->state || from == StoreState::kTombstone) return;
    const StateChangeText text = DescribeStateChange(from, set->state);
    RUTILE_EVENT(logger, kInfo, kNode, text.message, text.reason, {"store", ToString(set->store)});
  } else if (const auto* relabel = std::get_if<SetStoreLabels>(&command)) {
    const Labels labels = relabel->AppliedTo(before).effective;
    if (labels == before.LabelsOf(relabel->store).effective) return;
    const bool is_requested = relabel->removes_all || !relabel->changes.empty();
    RUTILE_EVENT(logger, kInfo, kNode, "node labels changed",
                 is_requested ? "requested" : "configured", {"store", ToString(relabel->store)},
                 {"labels", FormatLabels(labels)});
  } else if (const auto* replicas = std::get_if<SetReplicas>(&command)) {
    if (before.replicas == 0 || before.replicas == replicas->count) return;
    RUTILE_EVENT(logger, kInfo, kSetting, "replication factor changed", "requested",
                 {"from", std::to_string(before.replicas)},
                 {"to", std::to_string(replicas->count)});
  } else if (const auto* raise = std::get_if<RaiseClusterVersion>(&command)) {
    if (raise->version <= before.cluster_version) return;
    RUTILE_EVENT(logger, kInfo, kSetting, "cluster version raised", "all nodes support it",
                 {"from", std::to_string(before.cluster_version)},
                 {"to", std::to_string(raise->version)});
  }
}

bool IsReportedCommand(const Command& command) {
  return std::holds_alternative<AddStore>(command) ||
         std::holds_alternative<SetStoreState>(command) ||
         std::holds_alternative<SetStoreLabels>(command) ||
         std::holds_alternative<SetReplicas>(command) ||
         std::holds_alternative<RaiseClusterVersion>(command);
}

}  // namespace

store::WriteDone WithCommandEvent(std::string_view command, std::shared_ptr<const State> before,
                                  Logger& logger, store::WriteDone done) {
  Result<Command> decoded = DecodeCommand(command);
  if (!decoded.ok() || !IsReportedCommand(decoded.value())) return done;
  return [applied = std::move(decoded).value(), before = std::move(before), &logger,
          done = std::move(done)](store::WriteOutcome outcome) mutable {
    // The result of these commands is empty unless they were rejected.
    const auto* result = std::get_if<store::CommandResult>(&outcome);
    if (result != nullptr && result->payload.empty()) ReportCommand(applied, *before, logger);
    done(std::move(outcome));
  };
}

}  // namespace rutile::placement
