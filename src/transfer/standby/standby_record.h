#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.h"
#include "job/cluster.h"
#include "proto/rutile/jobs.pb.h"
#include "transfer/backup/selection.h"
#include "transfer/fence/fence.h"

// What the runner of a standby and the commands that promote it share.
namespace rutile::standby {

inline constexpr char kJobName[] = "standby";
// A standby that was stopped for longer must compare all keys again.
inline constexpr Duration kBarrierTtl = Seconds(86'400);
// The GC barrier in the standby that protects Standby::fallback_timestamp.
inline constexpr char kFallbackBarrier[] = "standby-fallback";

// Returns the service name of a GC barrier that the cluster `standby` holds in its primary.
inline std::string BarrierOf(std::uint64_t standby, bool is_raw) {
  return "standby-" + std::to_string(standby) + (is_raw ? "-raw" : "-txn");
}

// Returns whether the keys equal the primary's at some timestamp from the checkpoint on.
inline bool IsConsistent(const StandbyPosition& position) {
  return position.checkpoint() != 0 && position.checkpoint() >= position.consistent_from();
}

// Returns the timestamp up to which the standby has everything, or zero if it is not consistent.
inline std::uint64_t CommonCheckpoint(const Standby& standby) {
  if (!IsConsistent(standby.raw()) || !IsConsistent(standby.transactional())) return 0;
  return std::min({standby.raw().checkpoint(), standby.transactional().checkpoint(),
                   standby.state_timestamp()});
}

inline std::vector<codec::Fence> FencesIn(std::string_view table) {
  return codec::DecodeFences(table).value_or(codec::FenceTable()).fences;
}

inline fence::Options FenceOf(const job::Cluster& cluster) {
  return {.name = codec::kStandbyFence,
          .description = "a standby, which only follows its primary",
          .ranges = {backup::AllKeys(cluster.api(), true), backup::AllKeys(cluster.api(), false)}};
}

}  // namespace rutile::standby
