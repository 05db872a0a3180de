#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "placement/placement.h"
#include "schedule/balance/cluster_info.h"
#include "schedule/plan/scheduling_rules.h"
#include "schedule/plan/temporary_limits.h"

namespace rutile::rpc {

// Pure functions that render the cluster's state in the JSON formats of PD's HTTP API. `scheme` is
// the scheme of the members' URLs: "http" or "https".

std::string PdHealth(const std::string& scheme, const std::vector<placement::Member>& members,
                     const std::vector<placement::StoreStatus>& stores);
std::string PdMember(const std::string& scheme, const placement::Member& member,
                     const std::vector<placement::StoreStatus>& stores);
std::string PdMembers(const std::string& scheme, const placement::Placement& placement);

// Returns "Up", "Disconnected", "Down", "Offline" or "Tombstone".
std::string_view PdStateName(const placement::StoreStatus& store, Duration max_down_time);
std::string PdStores(const schedule::ClusterInfo& cluster_info,
                     const std::vector<placement::StoreStatus>& stores, std::uint64_t now_ms);
std::string PdStore(const schedule::ClusterInfo& cluster_info, const placement::StoreStatus& store,
                    std::uint64_t now_ms);

// Lists the distinct labels of `stores`.
std::string PdLabels(const std::vector<placement::StoreStatus>& stores);

inline constexpr std::string_view kEvictLeaderScheduler = "evict-leader-scheduler";
inline constexpr std::string_view kPausableSchedulers[] = {
    schedule::TemporaryLimits::kRegionScheduler, schedule::TemporaryLimits::kLeaderScheduler};
// Lists the schedulers. They include "evict-leader-scheduler" while any store is draining.
std::string PdSchedulers(const std::vector<placement::StoreStatus>& stores);
// Lists the names of the paused schedulers, or objects that also say when each pause ends.
std::string PdPausedSchedulers(const schedule::TemporaryLimits& limits, bool with_times);
// Renders the configuration of evict-leader-scheduler, which lists the draining stores.
std::string PdEvictedStores(const std::vector<placement::StoreStatus>& stores);

std::string PdKeyspace(const placement::Keyspace& keyspace);
// `next_page_token` is empty on the last page.
std::string PdKeyspaces(const std::vector<const placement::Keyspace*>& page,
                        const std::string& next_page_token);
// `stores` is null if the request had no scope.
std::string PdMinResolvedTs(std::uint64_t min, const std::map<StoreId, std::uint64_t>* stores);

}  // namespace rutile::rpc
