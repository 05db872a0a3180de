#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/backoff.h"
#include "base/mutex.h"
#include "job/cluster.h"
#include "transfer/restore/row_source.h"

namespace rutile::backup {

// Restores rows as SSTs, which is several times faster than ordinary writes. It
// stages the rows of one region on every replica, and then asks the leader to ingest them. See
// docs/internals/ingestion.md.
//
// It is only an optimization. When it does not work, for example because a node is down or has an
// older version, it declines all rows for a while. The caller writes them in the ordinary way, and
// so also gets the usual error for a row that the cluster does not accept.
//
// Blocking and thread-safe.
class SstTarget {
 public:
  // `max_bytes` limits the size of the rows that one call of Ingest() restores.
  SstTarget(job::Cluster& cluster, std::size_t max_bytes);

  // Restores some rows from the start of `rows`, and returns their number. It returns zero if the
  // caller should write the next batch itself, and an error if the region cannot be reached.
  // REQUIRES: `rows` is sorted and not empty.
  Result<std::size_t> Ingest(bool is_raw, std::span<const Row> rows);

  // Returns the size of the next import after `bytes` have taken `elapsed` to stage. Imports shrink
  // on a slow link, because the copy on a faster replica expires while it waits for the others.
  static std::size_t NextImportBytes(std::size_t bytes, Duration elapsed);

 private:
  // Returns a route that the region's leader has confirmed, or kUnimplemented if the cluster cannot
  // ingest SSTs.
  Result<client::Route> FindRoute(const std::string& region_key);
  // Returns kOutOfRange if the rows were rejected but may succeed when they are staged again.
  Status StageAndIngest(const client::Route& route, bool is_raw, std::span<const Row> rows);
  Status Stage(const client::Route& route, const StageRequest& request);
  // Returns an error if a backup of the cluster may be running.
  Status CheckNoBackupRuns();
  bool IsPaused();
  // A failure starts a pause, which is twice as long as the last if that did not help.
  void RecordOutcome(bool has_succeeded);

  job::Cluster& cluster_;
  const std::size_t max_bytes_;
  std::atomic<std::size_t> import_bytes_ = max_bytes_;  // It never exceeds `max_bytes_`.
  const Clock& clock_ = cluster_;
  std::atomic<std::uint64_t> next_id_ = cluster_.process().NewSeed();

  Mutex mutex_;                       // Guards the fields below.
  std::map<std::string, int> calls_;  // The number of Stage calls in flight to each address.
  Instant paused_until_ = {};         // All rows are declined before this time.
  Backoff pauses_{Milliseconds(250), Seconds(60)};
};

}  // namespace rutile::backup
