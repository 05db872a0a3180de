#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "mvcc/types.h"

namespace rutile::br {

// Converts between TiKV's and Rutile's records of the write CF. See docs/internals/formats/br.md.
// All functions are thread-safe. Those that append allocate only to grow `out`.

// A write record whose value points into the bytes that it was parsed from.
struct WriteView {
  mvcc::Write::Kind kind = mvcc::Write::Kind::kPut;
  mvcc::Timestamp start_ts = {};
  bool has_overlapped_rollback = false;
  // Only for kPut. If it is unset, the value is in the default CF.
  std::optional<std::string_view> short_value = {};
  // TiKV's GC fence: the commit_ts of the key's next put or delete, or zero. If that version does
  // not exist, GC has removed it, and this record is not valid for reads at or after the fence.
  // Rutile's records have no fence. A backup contains only records that were valid at its
  // timestamp, so a restore keeps the record and drops the fence.
  mvcc::Timestamp gc_fence = {};
  std::uint64_t source = 0;  // Only for kPut and kDelete.

  friend bool operator==(const WriteView&, const WriteView&) = default;
};

// Parses TiKV's encoding, or returns kCorruption. It drops what Rutile does not store: the position
// of the last change, the source of a lock or rollback, the mark of a protected rollback, and
// everything from the first unknown field on.
Result<WriteView> ParseTikvWrite(std::string_view bytes);
// Appends TiKV's encoding. A rollback is marked as protected. REQUIRES: the short value has at most
// mvcc::kShortValueMaxBytes.
void AppendTikvWrite(std::string* out, const WriteView& write);
// Appends Rutile's encoding, as mvcc::EncodeWrite() returns it.
void AppendRutileWrite(std::string* out, const WriteView& write);

// A fast path that parses Rutile's encoding of a plain put without copying its value. Returns
// nullopt for any other record, which needs mvcc::DecodeWrite().
std::optional<WriteView> ParseRutilePut(std::string_view bytes);

// The result points into `write`.
WriteView ViewOf(const mvcc::Write& write);
mvcc::Write ToWrite(const WriteView& write);

}  // namespace rutile::br
