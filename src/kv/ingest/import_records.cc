#include "kv/ingest/import_records.h"

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {

Status CheckImportedPair(ImportKind kind, const pairs::Pair& pair) {
  if (kind == ImportKind::kTransactional && (pair.key.empty() || pair.time == 0)) {
    return Status(Code::kInvalidArgument, "a pair to import needs a key and a commit timestamp");
  }
  if (kind != ImportKind::kTransactional && pair.is_deleted) {
    return Status(Code::kInvalidArgument, "an import cannot delete a raw key");
  }
  return {};
}

ImportRecords RecordsOf(ImportKind kind, const pairs::Pair& pair) {
  if (kind != ImportKind::kTransactional) {
    return {.key = kind == ImportKind::kRaw ? codec::DataKey(pair.key)
                                            : codec::DataKey(codec::EncodeMemcomparable(pair.key)),
            .default_value = EncodeRawValue(pair.value, pair.time)};
  }
  const mvcc::Timestamp commit(pair.time);
  ImportRecords records{.key = mvcc::VersionKey(pair.key, commit)};
  mvcc::Write write{.kind = mvcc::Write::Kind::kPut, .start_ts = commit};
  if (pair.is_deleted) {
    write.kind = mvcc::Write::Kind::kDelete;
  } else if (pair.value.size() > mvcc::kShortValueMaxBytes) {
    records.default_value = pair.value;
  } else {
    write.short_value = pair.value;
  }
  records.write_value = mvcc::EncodeWrite(write);
  return records;
}

}  // namespace rutile::kv
