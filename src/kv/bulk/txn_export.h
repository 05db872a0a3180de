#pragma once

#include <optional>
#include <string>

#include "kv/bulk/export_page.h"
#include "kv/txn/txn_kv.h"

// These functions export transactional keys for backups. They are reads like a scan and return the
// same errors. All their work runs on the executor for long reads.
namespace rutile::kv {

// Returns ServerIsBusy while a range deletion or an import with a timestamp up to `at` may be in
// progress in `region`. An export at `at` must not begin before then, because a log backup that
// continues from there leaves that change out. REQUIRES: the TSO has issued `at`.
std::optional<store::RegionError> ErrorForEarlierWrites(const TimestampedWrites& writes,
                                                        RegionId region, mvcc::Timestamp at);

// Exports one page of the pairs that are visible to `view`.
void ExportSnapshot(TxnKv& kv, const store::RequestHeader& header, ExportRequest request,
                    mvcc::View view, TxnDone<ExportPage> done);

// A log backup's request for one page of committed changes.
struct CommitsRequest {
  ExportRequest keys = {};
  mvcc::Timestamp since = {};  // The exclusive lower bound of commit_ts.
  // If it is not zero, only the versions of the first key at or below it are exported.
  mvcc::Timestamp first_at = {};
  // The change token of a page with the same range that ended at `since`. If the region has applied
  // nothing since that page, it has no new commits and is not scanned.
  std::string unchanged_since = {};
};
// Exports one page of the puts and deletions committed after `since` and up to the view's
// timestamp, in key order and newest first. Fails with kNotFound if GC may have removed some.
void ExportCommits(TxnKv& kv, const store::RequestHeader& header, CommitsRequest request,
                   mvcc::View view, TxnDone<ExportPage> done);

}  // namespace rutile::kv
