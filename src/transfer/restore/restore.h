#pragma once

#include <cstdint>
#include <optional>

#include "job/cluster.h"
#include "job/work.h"
#include "transfer/repository/repository.h"
#include "transfer/restore/rules.h"

namespace rutile::backup {

// The point in time to restore: the newest state that the location has between `earliest` and
// `latest`, inclusive.
struct RestorePoint {
  static RestorePoint At(std::uint64_t timestamp) { return {timestamp, timestamp}; }
  // Stands for the newest state that is not later than `timestamp`.
  static RestorePoint Before(std::uint64_t timestamp) { return {0, timestamp}; }
  // Stands for the end of the log backup, or for the newest backup if that is later.
  static RestorePoint End() { return At(UINT64_MAX); }

  bool operator==(const RestorePoint&) const = default;

  // The two differ for a wall-clock time, which stands for all timestamps of its millisecond.
  std::uint64_t earliest = 0;
  std::uint64_t latest = 0;
};

// Says when a restore also adds the backup's users, settings, rules, limits and resource groups.
enum class StatePolicy : std::uint8_t {
  kIfNew,  // It does if all keys are restored into a cluster that has none.
  kAlways,
  kNever,  // The cluster may then lack the access control that protected the keys.
};

struct RestoreOptions {
  std::optional<RestorePoint> at = {};  // If unset, restores the newest backup.
  bool is_at_a_time = false;            // The user has given `at` as a wall-clock time.
  RestoreSelection selection = {};
  // If true, existing keys are overwritten or left in place. Otherwise the target ranges must be
  // empty.
  bool overwrites = false;
  bool replaces = false;  // The keys in the target ranges are fenced and deleted first.
  // It ingests no SSTs, so that a rollback from retained versions can undo it. The caller says how.
  bool is_rollback = false;
  StatePolicy state = StatePolicy::kIfNew;
  bool takes_over = false;  // See job::Ownership.
  bool is_dry_run = false;
  std::uint64_t region_bytes = std::uint64_t{128} << 20;  // Regions are pre-split to this size.
  job::WorkOptions work = {};
};

struct RestoreResult {
  std::uint64_t backup = 0;  // The timestamp of the backup.
  std::uint64_t at = 0;      // The timestamp to which transactional keys are restored.
  std::uint64_t raw_at = 0;  // The same for raw keys. Without their history, it equals `backup`.
  std::uint64_t pairs = 0;   // The restored pairs, including those of interrupted runs.
  std::uint64_t bytes = 0;
  std::uint64_t expired = 0;   // The raw pairs that were skipped because their TTL had expired.
  std::uint64_t replaced = 0;  // In a dry run, the keys that have another value in the target.
  std::uint64_t deleted = 0;   // The keys that this run has found in the ranges that it replaces.
  std::uint64_t undo_timestamp = 0;  // See fence::Raise(). It is zero without a fence.
};

// Restores the state at the requested timestamp, from the newest backup before it and the log
// backup, and then compares the target with that state. Keys get new commit timestamps, and none is
// deleted without `replaces`. The restore is not atomic: until it ends, readers see only some of
// the keys. It resumes an interrupted one from the checkpoint in the target.
//
// Returns kOutOfRange if the backups and the log backup do not cover the timestamp or if the time
// is unreliable, kAlreadyExists if the target has keys and `overwrites` is false, and kNotFound if
// no key matches. A missing file is reported as kCorruption before any key is written.
Result<RestoreResult> Restore(const std::shared_ptr<job::Cluster>& cluster, Repository& repository,
                              const RestoreOptions& options);

}  // namespace rutile::backup
