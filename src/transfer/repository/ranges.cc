#include "transfer/repository/ranges.h"

#include <algorithm>

namespace rutile::backup {

KeyRange KeysOf(const BackupRange& range) { return {range.lower(), range.upper()}; }

BackupRange RangeOf(bool is_raw, const KeyRange& keys) {
  BackupRange range;
  range.set_is_raw(is_raw);
  range.set_lower(keys.lower);
  range.set_upper(keys.upper);
  return range;
}

bool HasPairs(const Spans& spans) { return std::ranges::any_of(spans, &BackupSpan::pairs); }

void Sort(Spans* spans) {
  std::sort(spans->pointer_begin(), spans->pointer_end(),
            [](const BackupSpan* a, const BackupSpan* b) {
              if (a->range().is_raw() != b->range().is_raw()) return a->range().is_raw();
              return a->range().lower() < b->range().lower();
            });
}

std::vector<BackupRange> Gaps(const BackupRange& range, const Spans& spans) {
  const auto ends_before = [&](const BackupSpan& span) {
    if (span.range().is_raw() != range.is_raw()) return span.range().is_raw();
    return !span.range().upper().empty() && span.range().upper() <= range.lower();
  };
  std::vector<BackupRange> gaps;
  KeyRange rest = KeysOf(range);
  for (auto span = std::partition_point(spans.begin(), spans.end(), ends_before);
       span != spans.end() && span->range().is_raw() == range.is_raw(); ++span) {
    const KeyRange covered = rest.Intersect(KeysOf(span->range()));
    if (covered.empty()) break;
    if (covered.lower > rest.lower)
      gaps.push_back(RangeOf(range.is_raw(), {rest.lower, covered.lower}));
    if (covered.upper == rest.upper) return gaps;
    rest.lower = covered.upper;
  }
  gaps.push_back(RangeOf(range.is_raw(), rest));
  return gaps;
}

Spans Overlay(const Spans& newer, const Spans& older) {
  Spans all;
  for (const BackupSpan& span : newer) {
    if (span.pairs() > 0) *all.Add() = span;
  }
  for (const BackupSpan& span : older) {
    const std::vector<BackupRange> gaps = Gaps(span.range(), newer);
    const bool is_disjoint = gaps.size() == 1 && KeysOf(gaps.front()) == KeysOf(span.range());
    if (is_disjoint && span.pairs() > 0) *all.Add() = span;
  }
  Sort(&all);
  return all;
}

}  // namespace rutile::backup
