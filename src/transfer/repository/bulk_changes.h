#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/key_range.h"
#include "proto/rutile/backup.pb.h"

// Interprets the changes for which a log backup has no pairs: range deletions, which a restore
// replays, and gaps, which it cannot pass.
namespace rutile::backup {

using BulkChanges = google::protobuf::RepeatedPtrField<BackupBulkChange>;

// A segment and the checkpoint's summary each have at most this many gaps.
inline constexpr int kMaxLogGaps = 64;

// Returns the gap that says that raw keys have no history in (since, until].
BackupBulkChange MissingRawHistory(std::uint64_t since, std::uint64_t until);

// Returns the bulk changes of `segment`, including the one that format 1 implies.
BulkChanges BulkChangesOf(const BackupManifest& segment);

// Appends `gap` to `changes`, or extends an adjacent period without raw history. If there are more
// than `max_gaps` gaps then, it merges the two similar ones that are closest in time. Merging only
// ever widens a gap.
void AddGap(const BackupBulkChange& gap, int max_gaps, BulkChanges* changes);

// Says what a log backup can restore in a period.
struct LogCoverage {
  // False if raw keys had no history in the whole period. That is not a gap: a restore then takes
  // them from the backup alone.
  bool has_raw_history = true;
  std::optional<BackupBulkChange> first_gap = {};
};
// Returns the coverage of (since, until], given the bulk changes of that period.
LogCoverage CoverageOf(const BulkChanges& changes, std::uint64_t since, std::uint64_t until);

// Returns a phrase such as `raw keys from 'a' up to 'b'`.
std::string DescribeKeys(const BackupRange& range);
// Returns a clause that says what has caused a gap.
std::string DescribeGap(const BackupBulkChange& gap);

// Tells which versions of keys a set of range deletions has removed.
//
// Thread-compatible.
class RangeDeletions {
 public:
  // REQUIRES: the timestamps of successive calls do not decrease.
  void Add(const KeyRange& range, std::uint64_t timestamp);
  // Returns whether a deletion has removed the version that `key` had at `timestamp`.
  bool Removes(std::string_view key, std::uint64_t timestamp) const;

 private:
  std::uint64_t LastDeletionOf(std::string_view key) const;

  // Each entry has the last deletion, or zero, of the keys from its own up to the next entry's.
  std::map<std::string, std::uint64_t, std::less<>> from_ = {{"", 0}};
};

}  // namespace rutile::backup
