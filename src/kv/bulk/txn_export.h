#pragma once

#include <string>

#include "kv/bulk/export_page.h"
#include "kv/txn/txn_kv.h"

// Transactional keys for backups. These are reads like a scan, with its errors; all their work is
// done on the executor for long reads.
namespace rutile::kv {

// The pairs as a reader sees them.
void ExportState(TxnKv& kv, const store::RequestHeader& header, ExportRequest request,
                 mvcc::View view, TxnDone<ExportPage> done);

struct CommitsRequest {
  ExportRequest keys = {};
  mvcc::Timestamp since = {};
  mvcc::Timestamp first_at = {};  // Not zero: of the first key only those up to this one.
  // The mark of a page with the same range that went up to `since`. If the region has applied
  // nothing since then it has no commits, and is not looked at.
  std::string unchanged_since = {};
};
// Each put and deletion after `since` and up to the view's timestamp: by key, the newest first.
// kNotFound if some may have been collected.
void ExportCommits(TxnKv& kv, const store::RequestHeader& header, CommitsRequest request,
                   mvcc::View view, TxnDone<ExportPage> done);

}  // namespace rutile::kv
