#include "store/repair/piece_reader.h"

#include <algorithm>
#include <memory>
#include <string>

#include "base/diagnostics/buggify.h"
#include "engine/range_guard.h"

namespace rutile::store {

bool HasUserData(const AppliedView& view, const DataRange& range) {
  if (range.family == engine::ColumnFamily::kMeta || range.begin >= range.end) return false;
  return std::ranges::any_of(view.ranges, [&](const DataRange& own) {
    return own.family == range.family && own.begin <= range.begin && range.end <= own.end;
  });
}

Result<PieceReply> ReadPiece(const PieceQuery& query, const AppliedView& view,
                             const std::vector<engine::UnreadableRange>& unreadable) {
  const std::size_t max_bytes =
      RUTILE_BUGGIFY("buggify store: a piece has one record") ? 1 : 1 << 20;
  PieceReply reply{.number = query.number, .applied = view.applied};
  DataRange range = query.range;
  if (view.applied < query.min_applied || !HasUserData(view, range)) return reply;
  for (const engine::UnreadableRange& bad : unreadable) {
    if (!engine::Overlaps(bad, range.family, range.begin, range.end)) continue;
    if (bad.begin <= range.begin) return reply;
    range.end = bad.begin;
  }
  const std::unique_ptr<engine::Iterator> iterator = view.snapshot->NewIterator(
      range.family, {.lower = range.begin, .upper = range.end, .is_bulk = true});
  std::size_t bytes = 0;
  for (iterator->Seek(range.begin); iterator->Valid(); iterator->Next()) {
    if (query.wants_records) reply.records.emplace(iterator->key(), iterator->value());
    bytes += iterator->key().size() + iterator->value().size();
    if (bytes < max_bytes) continue;
    range.end = std::string(iterator->key()) + '\0';
    break;
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  reply.end = std::move(range.end);
  return reply;
}

}  // namespace rutile::store
