#include "kv/gc/history_gc.h"

#include <memory>
#include <utility>

#include "kv/changes/raw_history.h"
#include "kv/region_metadata.h"

namespace rutile::kv {

Result<HistoryGcBatch> FindObsoleteHistory(const engine::Snapshot& snapshot,
                                           const HistoryGcScan& scan) {
  HistoryGcBatch batch;
  if (scan.within.lower >= scan.within.upper) return batch;
  const std::unique_ptr<engine::Iterator> records =
      snapshot.NewIterator(engine::ColumnFamily::kWrite, scan.within);
  std::size_t bytes = 0;
  for (records->Seek(scan.within.lower); records->Valid(); records->Next()) {
    if (batch.scanned > 0 &&
        (batch.scanned >= scan.max_scanned || bytes >= scan.max_command_bytes)) {
      batch.next = records->key();
      return batch;
    }
    ++batch.scanned;
    RUTILE_ASSIGN_OR_RETURN(RawHistoryKeyParts parts, SplitRawHistoryKey(records->key()));
    if (parts.timestamp > scan.safe_point) continue;
    bytes += records->key().size();
    batch.deletions.push_back({.kind = store::Mutation::Kind::kDeleteRawHistory,
                               .family = engine::ColumnFamily::kWrite,
                               .key = std::move(parts.key),
                               .value = EncodeCommandTimestamp(parts.timestamp)});
  }
  RUTILE_RETURN_IF_ERROR(records->status());
  return batch;
}

}  // namespace rutile::kv
