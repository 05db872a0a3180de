#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "placement/command.h"
#include "placement/state.h"
#include "proto/rutile/backup.pb.h"

// Converts between placement's state and the part of it that backups keep. These are pure
// functions.
namespace rutile::rpc {

// Returns whether backups keep the etcd key.
bool IsBackedUpValue(std::string_view key);

// Returns a token that changes whenever ExportState() would.
std::string StateVersionOf(const placement::State& state);
ClusterState ExportState(const placement::State& state);

// The changes that give a cluster what it lacks of a backup's state.
struct StateImport {
  // The new values, by name. A setting without one is removed.
  std::vector<std::pair<std::string, std::optional<std::string>>> settings = {};
  std::vector<placement::Command> commands = {};
  ImportStateResponse report = {};
};
// `replicas` is the replication factor in effect. The error is kInvalidArgument.
Result<StateImport> PlanStateImport(const placement::State& state, std::uint64_t replicas,
                                    const ImportStateRequest& request);
// Returns the changes that make the cluster's state equal to `wanted`, apart from the nodes'
// settings.
Result<StateImport> PlanStateMirror(const placement::State& state, std::uint64_t replicas,
                                    const ClusterState& wanted);

}  // namespace rutile::rpc
