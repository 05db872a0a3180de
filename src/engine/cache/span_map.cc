#include "engine/cache/span_map.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/buggify.h"

namespace rutile::engine {
namespace {

constexpr int kMaxAdjacentSpans = 16;
// A span that writes keep splitting while nobody reads it is forgotten.
constexpr int kMaxSplitsWithoutHit = 8;

std::size_t MemoryOf(const KnownSpan& span) {
  constexpr std::size_t kOverheadBytes = 256;
  return kOverheadBytes + 2 * (span.begin.size() + span.end.size()) +
         (span.page != nullptr ? span.page->records.memory() : 0);
}

}  // namespace

bool SpanMap::Entry::Serve(CacheVersion version, std::uint64_t at) {
  if (span.version > version || span.since > at) return false;
  was_hit = true;
  splits = 0;
  return true;
}

SpanMap::Reach SpanMap::Forward(std::string_view key, CacheVersion version, std::uint64_t at) {
  std::string_view reached = key;
  auto next = entries_.upper_bound(key);
  while (next != entries_.end() && next->second.span.begin <= reached) {
    if (next->second.Serve(version, at)) reached = next->first;
    ++next;
  }
  Reach reach;
  if (reached != key) reach.skips_to = reached;
  if (next != entries_.end()) reach.next_span = next->second.span.begin;
  return reach;
}

SpanMap::Reach SpanMap::Backward(std::string_view key, CacheVersion version, std::uint64_t at) {
  std::string_view reached = key;
  auto after = entries_.lower_bound(key);
  if (after != entries_.end() && after->second.span.begin < key) ++after;
  auto next = std::make_reverse_iterator(after);
  while (next != entries_.rend() && next->first >= reached) {
    if (next->second.Serve(version, at)) reached = next->second.span.begin;
    ++next;
  }
  Reach reach;
  if (reached != key) reach.skips_to = reached;
  if (next != entries_.rend()) reach.next_span = next->first;
  return reach;
}

SpanMap::PageLookup SpanMap::FindPage(std::string_view key, CacheVersion version) {
  auto next = entries_.upper_bound(key);
  if (next != entries_.end() && next->second.span.begin <= key) {
    if (next->second.Serve(version, 0)) return {.page = next->second.span.page};
    ++next;
  }
  if (next == entries_.end()) return {};
  return {.next_page = next->second.span.begin};
}

void SpanMap::Add(KnownSpan span) {
  if (span.page != nullptr) {
    Cut(span.begin, span.end);
    return Insert({.span = std::move(span)});
  }
  const std::string begin = span.begin;
  while (span.begin < span.end) {
    KnownSpan part = span;
    const auto next = entries_.upper_bound(span.begin);
    if (next != entries_.end()) part.end = std::min(part.end, next->second.span.begin);
    span.begin = next != entries_.end() ? next->first : span.end;
    if (part.begin < part.end) Insert({.span = std::move(part)});
  }
  while (MergeOnce(begin)) {
  }
}

void SpanMap::Cut(std::string_view begin, std::string_view end) {
  auto next = entries_.upper_bound(begin);
  while (next != entries_.end() && next->second.span.begin < end) {
    Entry left = Extract(next++);
    if (left.span.page != nullptr || ++left.splits > kMaxSplitsWithoutHit) continue;
    if (end < left.span.end) {
      Entry right = left;
      right.span.begin = end;
      Insert(std::move(right));
    }
    if (left.span.begin < begin) {
      left.span.end = begin;
      Insert(std::move(left));
    }
  }
}

void SpanMap::Trim(std::size_t limit) {
  for (int spared = 0; bytes_ > limit;) {
    auto next = entries_.upper_bound(clock_hand_);
    if (next == entries_.end()) next = entries_.begin();
    clock_hand_ = next->first;
    if (!std::exchange(next->second.was_hit, false) || ++spared > kMaxSparedPerEviction) {
      Extract(next);
    }
  }
}

void SpanMap::Insert(Entry entry) {
  bytes_ += MemoryOf(entry.span);
  std::string end = entry.span.end;
  entries_.emplace(std::move(end), std::move(entry));
}

SpanMap::Entry SpanMap::Extract(Entries::iterator position) {
  bytes_ -= MemoryOf(position->second.span);
  return std::move(entries_.extract(position).mapped());
}

bool SpanMap::MergeOnce(std::string_view key) {
  const auto adjoins_next = [this](Entries::iterator one) {
    return std::next(one) != entries_.end() && std::next(one)->second.span.begin == one->first;
  };
  const auto age_with_next = [](Entries::iterator one) {
    const KnownSpan& left = one->second.span;
    const KnownSpan& right = std::next(one)->second.span;
    return std::pair(std::max(left.since, right.since), std::max(left.version, right.version));
  };
  auto one = entries_.upper_bound(key);
  while (one != entries_.begin() && adjoins_next(std::prev(one))) --one;
  auto oldest = one;
  int count = 1;
  for (; adjoins_next(one); ++one, ++count) {
    if (age_with_next(one) < age_with_next(oldest)) oldest = one;
  }
  if (count == 1) return false;
  if (count <= kMaxAdjacentSpans && !RUTILE_BUGGIFY("buggify engine: spans merge early")) {
    return false;
  }
  const auto [since, version] = age_with_next(oldest);
  std::string end = Extract(std::next(oldest)).span.end;
  std::string begin = Extract(oldest).span.begin;
  Insert({.span = {std::move(begin), std::move(end), version, since}, .was_hit = true});
  return true;
}

}  // namespace rutile::engine
