#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/backoff.h"
#include "base/key_range.h"
#include "base/time.h"

namespace rutile::client {

// A part of a watched range, which has at most one registration.
struct Span {
  KeyRange range = {};
  // All changes up to this timestamp have been received. Only SpanTable changes it and `range`.
  std::uint64_t resolved_ts = 0;
  std::uint64_t request_id = 0;  // Identifies its registration. It is zero if there is none.
  // A registration has been initialized. Without timestamps, this is cleared when that one ends.
  bool is_confirmed = false;
  bool has_gap = false;  // It has no timestamps, and may have missed changes.
  // When `resolved_ts` last advanced, or when the span was last checked for locks.
  Instant quiet_since = {};

  // The failures since it last made progress.
  struct Outage {
    Instant began = {};
    std::size_t failures = 0;
  };
  Outage outage = {};
  std::optional<Backoff> backoff = {};  // Without it, there is no delay after the next failure.
  Instant retry_at = {};
};

// Partitions a key range into spans, and tracks the minimum of their resolved timestamps, which is
// called the frontier. Not thread-safe.
class SpanTable {
 public:
  using Map = std::map<std::string, Span, std::less<>>;  // The key is the span's lower bound.

  SpanTable(const KeyRange& range, std::uint64_t resolved_ts);

  Map::iterator begin() { return spans_.begin(); }
  Map::iterator end() { return spans_.end(); }
  Map::const_iterator begin() const { return spans_.begin(); }
  Map::const_iterator end() const { return spans_.end(); }
  // Returns the span that contains `key`, which must be in the table's range.
  Map::iterator Find(std::string_view key);

  // Makes `range` one span, which continues from the lowest resolved timestamp within it. The spans
  // that it overlaps must have no registration.
  Span& Carve(const KeyRange& range);
  void SetResolved(Span& span, std::uint64_t ts);
  std::uint64_t frontier() const { return span_counts_.begin()->first; }

 private:
  // Makes a span start at `key`, unless that is the end of the table's range.
  Map::iterator SplitAt(const std::string& key);
  void Uncount(std::uint64_t ts);

  Map spans_;
  std::map<std::uint64_t, std::size_t> span_counts_;  // The number at each resolved timestamp.
};

}  // namespace rutile::client
