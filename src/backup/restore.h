#pragma once

#include <cstdint>
#include <optional>

#include "backup/cluster.h"
#include "backup/repository/repository.h"
#include "backup/rules.h"
#include "backup/work.h"

namespace rutile::backup {

// The state to restore: the newest one that the location has from `earliest` to `latest`.
struct RestorePoint {
  static RestorePoint At(std::uint64_t timestamp) { return {timestamp, timestamp}; }
  // Stands for the newest state that is not later than `timestamp`.
  static RestorePoint Before(std::uint64_t timestamp) { return {0, timestamp}; }
  // Stands for the end of the log backup, or for the newest backup if that is later.
  static RestorePoint End() { return At(UINT64_MAX); }

  bool operator==(const RestorePoint&) const = default;

  // They differ for a time of day, which stands for all timestamps of its millisecond.
  std::uint64_t earliest = 0;
  std::uint64_t latest = 0;
};

struct RestoreOptions {
  std::optional<RestorePoint> at = {};  // Nothing: the newest backup.
  Choice choice = {};
  // Keys that are there are written over or stay. Else none may be where keys are restored to.
  bool overwrites = false;
  std::uint64_t region_bytes = std::uint64_t{128} << 20;  // Regions are made for so much each.
  WorkOptions work = {};
};

struct Restored {
  std::uint64_t backup = 0;  // Raw keys are as of then,
  std::uint64_t at = 0;      // transactional ones as of then.
  std::uint64_t pairs = 0;   // Written, commits of the archive included.
  std::uint64_t bytes = 0;
  std::uint64_t expired = 0;
};

// Writes the newest backup up to a timestamp into a cluster, and then the archive's commits up to
// there. Keys get new timestamps. Until it ends, readers see some of the keys and not others.
//
// kOutOfRange: backups and archive do not have that timestamp. kAlreadyExists: see `overwrites`.
// kNotFound: no key matches. A missing file is reported as kCorruption before any key is written.
Result<Restored> Restore(Cluster& cluster, Repository& repository, const RestoreOptions& options);

}  // namespace rutile::backup
