#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "node/status/cluster_status.h"
#include "node/status/health_status.h"
#include "node/status/node_status.h"

// The JSON of the status structs, as nodes send it and commands print it.
namespace rutile::node {

std::string ToJson(const NodeStatus& status);
std::string ToJson(const ClusterStatus& status);
std::string ToJson(const HealthStatus& status);
std::string ToJson(const SurvivalStatus& status);
std::string ToJson(const OutageStatus& status);
std::string ToJson(const ListedHotRange& range);
std::string ToJson(const ListedJob& job);
std::string ToJson(const ListedFence& fence);

// These accept the JSON of any release. They return nothing only if `json` is not an object.
std::optional<NodeStatus> ParseNodeStatus(std::string_view json);
std::optional<ClusterStatus> ParseClusterStatus(std::string_view json);
std::optional<OutageStatus> ParseOutageStatus(std::string_view json);

}  // namespace rutile::node
