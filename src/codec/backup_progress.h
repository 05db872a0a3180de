#pragma once

#include <string_view>

// The values in placement's key-value store with which backup commands record their progress, and
// from which nodes export metrics. A key is one of these prefixes followed by the location. Its
// value is a time, in decimal seconds since the Unix epoch.
namespace rutile::codec {

// The snapshot timestamp of the newest complete backup.
inline constexpr std::string_view kLastBackupPrefix = "/rutile/backup/last_success/";
// The time up to which the log backup has all commits.
inline constexpr std::string_view kLogCheckpointPrefix = "/rutile/backup/log_checkpoint/";

// The service name of the GC barrier that a backup holds while it runs begins with this.
inline constexpr char kBackupBarrierPrefix[] = "backup-";

}  // namespace rutile::codec
