#include "kv/txn/range_removal.h"

#include <algorithm>
#include <variant>

namespace rutile::kv {

std::optional<store::RegionError> RangeOutside(const store::Region& region, const KeyRange& range) {
  if (region.Contains(range.lower) &&
      (region.end_key.empty() || (!range.upper.empty() && range.upper <= region.end_key))) {
    return std::nullopt;
  }
  return store::KeyNotInRegionError(region, range.lower);
}

std::optional<KeyRange> Overlap(const store::Region& region, const KeyRange& range) {
  KeyRange part = range.Intersect({region.start_key, region.end_key});
  if (part.empty()) return std::nullopt;
  return part;
}

store::Command RemovalCommand(const KeyRange& range) {
  store::Command command;
  for (const engine::ColumnFamily family :
       {engine::ColumnFamily::kLock, engine::ColumnFamily::kWrite,
        engine::ColumnFamily::kDefault}) {
    command.mutations.push_back({.kind = store::Mutation::Kind::kDeleteRange,
                                 .family = family,
                                 .key = range.lower,
                                 .value = range.upper});
  }
  return command;
}

Result<std::vector<RegionRange>> SplitByLedRegions(const std::vector<store::LeaseState>& replicas,
                                                   const KeyRange& range) {
  std::vector<RegionRange> parts;
  for (const store::LeaseState& replica : replicas) {
    const store::Region& region = *replica.region;
    std::optional<KeyRange> part = Overlap(region, range);
    if (region.id == store::kPlacementRegion || !part) continue;
    if (!replica.is_leader && replica.leader.IsZero()) {
      return Status(Code::kUnavailable,
                    "region " + ToString(region.id) + " has no leader; try again");
    }
    if (!replica.is_leader) continue;
    parts.push_back(
        {.header = {.region = region.id, .epoch = region.epoch}, .range = *std::move(part)});
  }
  return parts;
}

void RangeRemoval::End(RegionId region, TxnReply<RangeRemoved> reply) {
  {
    MutexLock lock(mutex_);
    if (const auto* error = std::get_if<store::RegionError>(&reply)) {
      failed_ = Status(Code::kUnavailable, "region " + ToString(region) + ": " + ToString(*error));
    } else if (auto* status = std::get_if<Status>(&reply)) {
      failed_ = std::move(*status).WithContext("region " + ToString(region));
    }
    if (--left_ > 0) return;
  }
  if (failed_.ok()) return done_(RangeRemoved{});
  done_(failed_);
}

}  // namespace rutile::kv
