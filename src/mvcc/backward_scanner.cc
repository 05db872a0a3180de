#include "mvcc/backward_scanner.h"

#include <utility>

#include "mvcc/keys.h"
#include "mvcc/last_change.h"
#include "mvcc/records.h"

namespace rutile::mvcc {

BackwardScanner::BackwardScanner(const engine::Snapshot& snapshot, Options options)
    : Scanner(snapshot, std::move(options), Direction::kBackward) {}

Result<std::optional<Version>> BackwardScanner::FindVersion(std::string_view lock_key) {
  std::optional<Version> newest;
  Timestamp seen;
  for (int steps = 0;; ++steps) {
    const std::optional<Timestamp> commit_ts = CurrentCommitTs(lock_key);
    if (!commit_ts || DetectNewer(*commit_ts)) break;
    if (steps == kStepsBeforeSeek) return FindFromNewest(lock_key, seen, std::move(newest));
    RUTILE_ASSIGN_OR_RETURN(Write write, DecodeWrite(writes().value()));
    if (write.is_version()) newest = Version{.commit_ts = *commit_ts, .write = std::move(write)};
    seen = *commit_ts;
    PrevRecord();
  }
  // If the iterator failed, a newer version may have been missed.
  if (!writes().Valid()) RUTILE_RETURN_IF_ERROR(writes().status());
  return newest;
}

Result<std::optional<Version>> BackwardScanner::FindFromNewest(std::string_view lock_key,
                                                               Timestamp seen,
                                                               std::optional<Version> newest_seen) {
  writes().Seek(VersionOfLockKey(lock_key, kMaxTimestamp));
  if (const std::optional<Timestamp> newest = CurrentCommitTs(lock_key);
      newest && DetectNewer(*newest)) {
    writes().Seek(VersionOfLockKey(lock_key, view().at));
  }
  while (const std::optional<Timestamp> commit_ts = CurrentCommitTs(lock_key)) {
    if (*commit_ts <= seen) return newest_seen;
    RUTILE_ASSIGN_OR_RETURN(Write write, DecodeWrite(writes().value()));
    if (write.is_version()) {
      return std::optional(Version{.commit_ts = *commit_ts, .write = std::move(write)});
    }
    if (!SeekLastChange(writes(), write, view().hint_epoch, /*floor=*/seen)) NextRecord();
  }
  // The compaction filter may have dropped the records up to `seen` since they were read. The
  // iterator has then left this key in the wrong direction.
  RUTILE_RETURN_IF_ERROR(writes().status());
  writes().SeekBefore(lock_key);
  return newest_seen;
}

void BackwardScanner::SkipVersions(std::string_view lock_key) {
  for (int steps = 0; CurrentCommitTs(lock_key); ++steps) {
    if (steps == kStepsBeforeSeek) {
      writes().SeekBefore(lock_key);
      return;
    }
    PrevRecord();
  }
}

}  // namespace rutile::mvcc
