#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "recovery/plan.h"
#include "recovery/roster.h"

// Formats the lines that tell an operator what a recovery loses and how to restore it.
namespace rutile::recovery {

// Returns "a ... m", with unprintable bytes escaped.
std::string DescribeKeys(const KeyRange& keys);
// Returns "region 7 (a ... m)", or "keys (a ... m)" if the region is zero.
std::string DescribeRegion(RegionId region, const KeyRange& keys);

// Returns one line for placement and for each range that the plan affects.
std::vector<std::string> DescribePlan(const Plan& plan, const Roster& roster);

// Returns the `rutile backup restore` commands that fill exactly the `lost` ranges, which must be
// in order. `keyspaces` is empty in a cluster of API version V1.
std::vector<std::string> RestoreCommands(const std::vector<LostRange>& lost,
                                         const std::map<std::uint32_t, std::string>& keyspaces);

}  // namespace rutile::recovery
