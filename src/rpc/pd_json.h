#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "node/drawn_cluster.h"
#include "placement/placement.h"

namespace rutile::rpc {

// The cluster in the JSON of TiKV's placement driver. Functions of what they are given. `scheme` is
// that of the members' URLs: "http" or "https".

std::string PdHealth(const std::string& scheme, const std::vector<placement::Member>& members,
                     const std::vector<placement::StoreStatus>& stores);
std::string PdMember(const std::string& scheme, const placement::Member& member);
std::string PdMembers(const std::string& scheme, const placement::Placement& placement);

// Which states `stores` lists: bits by metapb.StoreState.
std::string PdStores(const node::DrawnCluster& drawn,
                     const std::vector<placement::StoreStatus>& stores, unsigned states,
                     std::uint64_t now_ms);
std::string PdStore(const node::DrawnCluster& drawn, const placement::StoreStatus& store,
                    std::uint64_t now_ms);

std::string PdRegion(const placement::Placement& placement, const placement::Route& route);
std::string PdRegions(const placement::Placement& placement,
                      const std::vector<placement::Route>& routes);
std::string PdRegionStats(const placement::Placement& placement,
                          const std::vector<placement::Route>& routes);

// "evict-leader-scheduler" where any store drains; the stores, as its configuration lists them.
std::string PdSchedulers(const std::vector<placement::StoreStatus>& stores);
std::string PdEvictedStores(const std::vector<placement::StoreStatus>& stores);

// A text, as most answers to changes are.
std::string PdText(std::string_view text);

// Whether it is JSON that can be worked with: copying a value takes a frame of the stack a level.
bool IsShallowJson(std::string_view text);

}  // namespace rutile::rpc
