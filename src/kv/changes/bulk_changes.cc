#include "kv/changes/bulk_changes.h"

#include <algorithm>
#include <utility>

namespace rutile::kv {
namespace {

bool CoversBulkChange(const BulkChange& outer, const BulkChange& inner) {
  return (outer.kind == inner.kind || outer.kind == BulkChange::Kind::kUnknown) &&
         (outer.is_raw || !inner.is_raw) && (outer.is_transactional || !inner.is_transactional) &&
         outer.range.Contains(inner.range) && outer.first_ts <= inner.first_ts &&
         inner.last_ts <= outer.last_ts;
}

// Returns whether `next` is a further part of the import `import`.
bool ContinuesImport(const BulkChange& import, const BulkChange& next) {
  return import.kind == BulkChange::Kind::kImport && next.kind == import.kind &&
         next.is_raw == import.is_raw && import.last_ts <= next.last_ts &&
         mvcc::PhysicalMillis(next.first_ts) <=
             mvcc::PhysicalMillis(import.last_ts) + kMaxImportPauseMs;
}

BulkChange CombineBulkChanges(BulkChange::Kind kind, const BulkChange& one,
                              const BulkChange& other) {
  const bool is_bounded = !one.range.upper.empty() && !other.range.upper.empty();
  return {.kind = kind,
          .is_raw = one.is_raw || other.is_raw,
          .is_transactional = one.is_transactional || other.is_transactional,
          .range = {.lower = std::min(one.range.lower, other.range.lower),
                    .upper = is_bounded ? std::max(one.range.upper, other.range.upper) : ""},
          .first_ts = std::min(one.first_ts, other.first_ts),
          .last_ts = std::max(one.last_ts, other.last_ts)};
}

}  // namespace

void AddBulkChange(BulkChange change, std::vector<BulkChange>* list) {
  const auto covers = [&](const BulkChange& known) { return CoversBulkChange(known, change); };
  if (change.range.empty() || std::ranges::any_of(*list, covers)) return;
  if (!list->empty() && ContinuesImport(list->back(), change)) {
    list->back() = CombineBulkChanges(change.kind, list->back(), change);
    return;
  }
  // A deletion of both kinds of keys arrives once for each, but takes only one element.
  const auto same = std::ranges::find_if(*list, [&](const BulkChange& known) {
    return known.kind == BulkChange::Kind::kDeleteRange && known.kind == change.kind &&
           known.last_ts == change.last_ts && known.range == change.range;
  });
  if (same != list->end()) {
    *same = CombineBulkChanges(change.kind, *same, change);
    return;
  }
  const auto position = std::ranges::upper_bound(*list, change.last_ts, {}, &BulkChange::last_ts);
  list->insert(position, std::move(change));
  if (list->size() <= kMaxBulkChanges) return;
  (*list)[1] = CombineBulkChanges(BulkChange::Kind::kUnknown, (*list)[0], (*list)[1]);
  list->erase(list->begin());
}

std::vector<BulkChange> BulkChangesIn(const std::vector<BulkChange>& list, const KeyRange& range) {
  std::vector<BulkChange> parts;
  for (BulkChange change : list) {
    change.range = change.range.Intersect(range);
    if (!change.range.empty()) parts.push_back(std::move(change));
  }
  return parts;
}

}  // namespace rutile::kv
