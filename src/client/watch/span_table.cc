#include "client/watch/span_table.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"

namespace rutile::client {

SpanTable::SpanTable(const KeyRange& range, std::uint64_t resolved_ts)
    : spans_{{range.lower, Span{.range = range, .resolved_ts = resolved_ts}}},
      span_counts_{{resolved_ts, 1}} {}

SpanTable::Map::iterator SpanTable::Find(std::string_view key) {
  return std::prev(spans_.upper_bound(key));
}

Span& SpanTable::Carve(const KeyRange& range) {
  const auto first = SplitAt(range.lower);
  const auto last = range.upper.empty() ? spans_.end() : SplitAt(range.upper);
  Span& merged = first->second;
  for (auto it = std::next(first); it != last; it = spans_.erase(it)) {
    const Span& span = it->second;
    RUTILE_CHECK(merged.request_id == 0 && span.request_id == 0, "a registered span is merged");
    Uncount(std::max(merged.resolved_ts, span.resolved_ts));
    merged.resolved_ts = std::min(merged.resolved_ts, span.resolved_ts);
    merged.is_confirmed = merged.is_confirmed && span.is_confirmed;
    merged.has_gap = merged.has_gap || span.has_gap;
    merged.quiet_since = std::min(merged.quiet_since, span.quiet_since);
    if (!merged.backoff || (span.backoff && span.backoff->last() > merged.backoff->last())) {
      merged.backoff = span.backoff;
    }
    if (span.outage.failures > merged.outage.failures) merged.outage = span.outage;
  }
  merged.range.upper = range.upper;
  return merged;
}

void SpanTable::SetResolved(Span& span, std::uint64_t ts) {
  ++span_counts_[ts];
  Uncount(std::exchange(span.resolved_ts, ts));
}

SpanTable::Map::iterator SpanTable::SplitAt(const std::string& key) {
  const auto it = Find(key);
  Span& left = it->second;
  if (left.range.lower == key) return it;
  if (!left.range.Contains(key)) return spans_.end();
  RUTILE_CHECK(left.request_id == 0, "a registered span is split");
  Span right = left;
  left.range.upper = right.range.lower = key;
  ++span_counts_[right.resolved_ts];
  return spans_.emplace_hint(std::next(it), key, std::move(right));
}

void SpanTable::Uncount(std::uint64_t ts) {
  const auto it = span_counts_.find(ts);
  if (--it->second == 0) span_counts_.erase(it);
}

}  // namespace rutile::client
