#pragma once

#include <string_view>

// The values in placement's key-value store with which backup commands record their progress, and
// from which nodes export metrics. A key is one of these prefixes followed by the location. Its
// value has times, in decimal seconds since the Unix epoch.
namespace rutile::codec {

// The snapshot timestamp of the newest complete backup.
inline constexpr std::string_view kLastBackupPrefix = "/rutile/backup/last_success/";
// The time up to which the log backup has all commits.
inline constexpr std::string_view kLogCheckpointPrefix = "/rutile/backup/log_checkpoint/";

// The newest period of which any time can be restored, as last found in the location: its start,
// its end, and "1" if the log backup continues after a gap at that end or else "0", between spaces.
inline constexpr std::string_view kRestorablePrefix = "/rutile/backup/restorable/";

// The service name of the GC barrier that a backup holds while it runs begins with this.
inline constexpr char kBackupBarrierPrefix[] = "backup-";
// The same for a log backup.
inline constexpr char kLogBackupBarrierPrefix[] = "archive-";

}  // namespace rutile::codec
