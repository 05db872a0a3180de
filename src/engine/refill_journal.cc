#include "engine/refill_journal.h"

#include <utility>

#include "base/diagnostics/probe.h"
#include "engine/range_guard.h"

namespace rutile::engine {

void RefillJournal::Begin(ColumnFamily family, KeyRange keys) {
  family_ = family;
  keys_ = std::move(keys);
  writes_.Clear();
}

void RefillJournal::CancelIfOverlaps(const UnreadableRange& range) {
  if (keys_ && Overlaps(range, family_, keys_->lower, keys_->upper)) Cancel();
}

void RefillJournal::Record(const WriteBatch& batch) {
  if (!keys_) return;
  for (const WriteBatch::Change& change : batch.changes()) {
    if (change.family != family_) continue;
    if (change.kind != WriteBatch::Kind::kDeleteRange) {
      if (keys_->Contains(change.key)) writes_.Add(change);
    } else if (!keys_->Intersect({change.key, change.value}).empty()) {
      return Cancel();
    }
  }
  if (writes_.size_bytes() > kMaxBytes) Cancel();
}

std::optional<UnreadableRange> RefillJournal::Finish(const std::string& end, WriteBatch* batch) {
  const RefillJournal ended = std::exchange(*this, {});
  if (!ended.keys_ || end <= ended.keys_->lower || end > ended.keys_->upper) return std::nullopt;
  RUTILE_SOMETIMES(!ended.writes_.empty(), "engine: a range is written while it is refilled");
  for (const WriteBatch::Change& change : ended.writes_.changes()) {
    if (change.key < end) batch->Add(change);
  }
  return UnreadableRange{.family = ended.family_, .begin = ended.keys_->lower, .end = end};
}

}  // namespace rutile::engine
