#include "mvcc/last_change.h"

#include <algorithm>
#include <optional>

#include "base/diagnostics/probe.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::mvcc {

bool SeekLastChange(engine::Cursor& writes, const Write& write, HintEpoch epoch, Timestamp floor) {
  if (!HasValidHint(write, epoch)) return false;
  const std::optional<VersionKeyParts> parts = SplitVersionKey(writes.key());
  const Timestamp target = std::max(write.last_change->commit_ts, floor);
  // A damaged hint must not make the reader loop.
  if (!parts || target >= parts->timestamp) return false;
  RUTILE_SOMETIMES(true, "mvcc: a read follows a last-change hint");
  writes.Seek(VersionOfLockKey(parts->lock_key, target));
  return true;
}

bool HasFirstHint(std::string_view record) {
  // Decoding a put would copy its value.
  if (record.starts_with(static_cast<char>(Write::Kind::kPut))) return false;
  const Result<Write> write = DecodeWrite(record);
  return write.ok() && write.value().last_change && write.value().last_change->epoch.IsZero();
}

}  // namespace rutile::mvcc
