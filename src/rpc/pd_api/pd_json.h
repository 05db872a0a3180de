#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "placement/placement.h"
#include "schedule/balance/cluster_info.h"
#include "schedule/plan/scheduling_rules.h"

namespace rutile::rpc {

// The cluster in the JSON of TiKV's placement driver. Functions of what they are given. `scheme` is
// that of the members' URLs: "http" or "https".

std::string PdHealth(const std::string& scheme, const std::vector<placement::Member>& members,
                     const std::vector<placement::StoreStatus>& stores);
std::string PdMember(const std::string& scheme, const placement::Member& member);
std::string PdMembers(const std::string& scheme, const placement::Placement& placement);

// Which states `stores` lists: bits by metapb.StoreState.
std::string PdStores(const schedule::DrawnCluster& drawn,
                     const std::vector<placement::StoreStatus>& stores, unsigned states,
                     std::uint64_t now_ms);
std::string PdStore(const schedule::DrawnCluster& drawn, const placement::StoreStatus& store,
                    std::uint64_t now_ms);

std::string PdRegion(const placement::Placement& placement, const placement::Route& route);
std::string PdRegions(const placement::Placement& placement,
                      const std::vector<placement::Route>& routes);
std::string PdRegionStats(const placement::Placement& placement,
                          const std::vector<placement::Route>& routes);

// "evict-leader-scheduler" where any store drains; the stores, as its configuration lists them.
std::string PdSchedulers(const std::vector<placement::StoreStatus>& stores);
std::string PdEvictedStores(const std::vector<placement::StoreStatus>& stores);

// Each pause is shown as a label rule whose TTL is the time that it has left at `now_ms`.
std::string PdLabelRules(const schedule::SchedulingRules& rules, std::uint64_t now_ms);
// An unknown group is shown as an empty object.
std::string PdRuleGroup(const schedule::SchedulingRules& rules, const std::string& id);
std::string PdScheduleConfig(const schedule::SchedulingRules& rules);

std::string PdKeyspace(const placement::Keyspace& keyspace);
// `stores` is null if the request had no scope.
std::string PdMinResolvedTs(std::uint64_t min, const std::map<StoreId, std::uint64_t>* stores);

}  // namespace rutile::rpc
