#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "job/cluster.h"
#include "job/work.h"
#include "proto/rutile/backup.pb.h"

// Changes the transactional keys of one application behind a fence, while others keep running. It
// writes new versions and destroys none, so each change can be undone until GC has passed it. After
// an interruption the fence stays, and the same call finishes the work. See
// docs/operate/rollback.md.
namespace rutile::rollback {

struct Options {
  // The keys to change. A raw range must not have any, because they have no versions.
  std::vector<BackupRange> ranges = {};
  bool is_dry_run = false;  // It only counts the changes.
  job::WorkOptions work = {};
};

struct Outcome {
  std::uint64_t pairs = 0;  // The number of keys in the result.
  std::uint64_t written = 0;
  std::uint64_t deleted = 0;
  std::uint64_t undo_timestamp = 0;  // A rollback to it restores what the first run has found.
};

// Returns the keys to their state at `timestamp`, and verifies that. Fails with kOutOfRange if GC,
// a range deletion or an import has made that state unavailable.
Result<Outcome> ReturnTo(const std::shared_ptr<job::Cluster>& cluster, std::uint64_t timestamp,
                         const Options& options);
// Deletes the keys, and verifies that.
Result<Outcome> Delete(const std::shared_ptr<job::Cluster>& cluster, const Options& options);

// The step of ReturnTo() that changes and verifies the keys. The caller holds the fence, and
// protects `timestamp` from GC.
Result<Outcome> Rewrite(const std::shared_ptr<job::Cluster>& cluster, std::uint64_t timestamp,
                        const KeyRange& range, bool is_dry_run, const job::WorkOptions& work);

}  // namespace rutile::rollback
