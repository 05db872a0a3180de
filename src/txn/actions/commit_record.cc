#include "txn/actions/commit_record.h"

#include <optional>
#include <vector>

#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::txn {
namespace {

// A version can arrive below existing records: below rollbacks at any time, and below lock records
// in a flashback or without a conflict check. Their hints must then lead to it.
Status RedirectHints(mvcc::Reader& reader, const std::string& key, Timestamp commit_ts,
                     Outcome* outcome) {
  RUTILE_ASSIGN_OR_RETURN(std::vector<mvcc::Version> records, reader.HintsAcross(key, commit_ts));
  for (mvcc::Version& record : records) {
    record.write.last_change->commit_ts = commit_ts;
    outcome->changes.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, record.commit_ts),
                         mvcc::EncodeWrite(record.write));
  }
  return {};
}

}  // namespace

Status AddCommitRecord(mvcc::Reader& reader, const std::string& key, Timestamp commit_ts,
                       mvcc::Write write, Outcome* outcome) {
  // A transaction whose start_ts equals this commit_ts may have been rolled back on this key.
  RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Write> existing,
                          reader.RecordAt(key, commit_ts));
  if (existing && existing->kind != mvcc::Write::Kind::kRollback) {
    // This is impossible: one of the two transactions would have hit the other's lock or commit.
    return Status(Code::kCorruption, "cannot commit the transaction with start_ts " +
                                         ToString(write.start_ts) +
                                         ": another transaction has already committed the key at " +
                                         ToString(commit_ts));
  }
  write.has_overlapped_rollback = existing.has_value();
  if (write.is_version()) {
    RUTILE_RETURN_IF_ERROR(RedirectHints(reader, key, commit_ts, outcome));
  } else {
    RUTILE_ASSIGN_OR_RETURN(write.last_change, reader.HintFor(key, commit_ts));
  }
  outcome->changes.Put(engine::ColumnFamily::kWrite, mvcc::VersionKey(key, commit_ts),
                       mvcc::EncodeWrite(write));
  return {};
}

}  // namespace rutile::txn
