#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

#include "base/ids.h"
#include "base/log_slice.h"

namespace rutile::sim {

// One entry of a ReferenceLog. `number` is never reused, so an entry that was truncated and then
// appended again with the same (index, term) counts as a different entry.
struct ReferenceEntry {
  Entry entry = {};
  std::uint64_t hash = 0;  // Covers the type and the payload.
  std::uint64_t number = 0;
};

// The reference model of a Raft log in memory or on disk: a plain list of entries without cursors.
// Not thread-safe.
class ReferenceLog {
 public:
  LogId base() const { return base_; }
  LogId last() const { return items_.empty() ? base_ : items_.back().entry.id; }
  // Returns null if `index` is at or below the base, or beyond the end.
  const ReferenceEntry* Find(Index index) const {
    if (index <= base_.index || index > last().index) return nullptr;
    return &items_[index.DistanceFrom(base_.index) - 1];
  }
  // Returns whether the log has this entry. The base counts as present.
  bool Contains(LogId id) const {
    if (id.index == base_.index) return id == base_;
    const ReferenceEntry* item = Find(id.index);
    return item != nullptr && item->entry.id == id;
  }
  void Reset(LogId base) {
    items_.clear();
    base_ = base;
  }
  // Requires base <= last.
  void TruncateAfter(Index last_kept) {
    while (!items_.empty() && items_.back().entry.id.index > last_kept) items_.pop_back();
  }
  // Requires the entry to follow the last one.
  void Append(ReferenceEntry item) { items_.push_back(std::move(item)); }
  void CompactTo(LogId base) {
    while (!items_.empty() && items_.front().entry.id.index <= base.index) items_.pop_front();
    base_ = base;
  }

 private:
  LogId base_ = {};
  std::deque<ReferenceEntry> items_ = {};
};

}  // namespace rutile::sim
