#pragma once

#include <string_view>

#include "codec/backup_progress.h"
#include "codec/cluster_history.h"

// The etcd keys that hold Rutile's own state. docs/internals/formats/placement.md lists them.
namespace rutile::codec {

inline constexpr std::string_view kReservedPrefix = "/rutile/";
inline constexpr std::string_view kJobRecordPrefix = "/rutile/jobs/";
// Each value is a cluster version in decimal, above which the cluster must not rise. A key ends in
// "operator", or in the id of a store that has run with --cluster-version.
inline constexpr std::string_view kUpgradeHoldPrefix = "/rutile/upgrade_hold/";

// These three are changed only by the service rutile.Jobs.
inline constexpr std::string_view kClusterJobPrefix = "/rutile/cluster_jobs/";
inline constexpr std::string_view kFencesKey = "/rutile/fences";
// No GC removes versions that are younger than this many seconds, in decimal.
inline constexpr std::string_view kMinRetentionKey = "/rutile/min_retention";

// Returns whether backups record their progress in the key.
inline bool IsBackupRecord(std::string_view key) {
  return key.starts_with(kLastBackupPrefix) || key.starts_with(kLogCheckpointPrefix) ||
         key.starts_with(kRestorablePrefix);
}

// Returns whether administrators' commands write the key.
inline bool IsAdministrativeRecord(std::string_view key) {
  return IsBackupRecord(key) || key.starts_with(kUpgradeHoldPrefix);
}

// Returns whether any commands write the key. They use the MetaStorage service, one key at a time.
inline bool IsCommandRecord(std::string_view key) {
  return IsAdministrativeRecord(key) || key.starts_with(kJobRecordPrefix) || key == kForeignDataKey;
}

}  // namespace rutile::codec
