#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "engine/cache/cache_budget.h"
#include "engine/cache/record_list.h"

namespace rutile::engine {

// A copy of all records in the key range [begin, end). It is immutable.
struct CachedPage {
  std::string begin = {};
  std::string end = {};
  RecordList records = {};
};

// What a scan has learned about the key range [begin, end), where `end` is not empty.
struct KnownSpan {
  std::string begin = {};
  std::string end = {};
  CacheVersion version = 0;
  // Without a page, the span has nothing to return for reads at this time or later.
  std::uint64_t since = 0;
  std::shared_ptr<const CachedPage> page = {};
};

// A set of disjoint spans, either all with a page or all without.
//
// A write removes the page that contains its key, but only splits a span without a page. Adjacent
// spans without pages are merged, except for the latest few: a merged span is only as old as its
// newest part, and would be useless to a reader that is slightly behind.
//
// Not thread-safe.
class SpanMap {
 public:
  // How far known spans take a reader from its position.
  struct Reach {
    std::optional<std::string> skips_to = {};
    // The near boundary of the next span in the direction of the scan.
    std::optional<std::string> next_span = {};
  };
  struct PageLookup {
    std::shared_ptr<const CachedPage> page = {};
    std::optional<std::string> next_page = {};  // After a miss, this is where the next page begins.
  };

  // These consider the spans that hold for a snapshot with `version` and a read at time `at`.
  Reach Forward(std::string_view key, CacheVersion version, std::uint64_t at);
  Reach Backward(std::string_view key, CacheVersion version, std::uint64_t at);
  PageLookup FindPage(std::string_view key, CacheVersion version);

  // Adds the parts of `span` that no other span covers. A page replaces those that it overlaps.
  void Add(KnownSpan span);
  // Forgets what is known about [begin, end).
  void Cut(std::string_view begin, std::string_view end);
  // Evicts spans by the CLOCK algorithm until the map uses at most `limit` bytes.
  void Trim(std::size_t limit);
  std::size_t bytes() const { return bytes_; }

 private:
  struct Entry {
    // Returns whether the span holds for this reader, and if so counts a hit.
    bool Serve(CacheVersion version, std::uint64_t at);

    KnownSpan span = {};
    int splits = 0;        // Since the last hit.
    bool was_hit = false;  // Since the clock hand last passed.
  };
  using Entries = std::map<std::string, Entry, std::less<>>;

  void Insert(Entry entry);
  Entry Extract(Entries::iterator position);
  // Merges the oldest neighbors among the adjacent spans around `key`, if there are too many.
  bool MergeOnce(std::string_view key);

  Entries entries_;  // By the end of the span.
  std::string clock_hand_;
  std::size_t bytes_ = 0;
};

}  // namespace rutile::engine
