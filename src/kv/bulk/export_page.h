#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/key_range.h"
#include "mvcc/types.h"
#include "pairs/pair_list.h"
#include "store/region/region.h"

namespace rutile::kv {

// What a backup wants of one region.
struct ExportRequest {
  KeyRange range = {};         // Of keys as clients send them. It begins in the region.
  std::size_t page_bytes = 0;  // The page ends with the pair by which it has so many.
  // Pairs that the backup has already, in order. The page only says whether they are there.
  pairs::Fingerprints known = {};
  std::uint64_t seed = 0;
};

struct ExportPage {
  std::string pairs = {};  // A list; see pairs::Append().
  std::string kept = {};   // A bit for each known pair, the lowest first.
  std::uint64_t kept_bytes = 0;
  std::optional<std::string> next = {};        // Where to go on; nothing: the range is done.
  mvcc::Timestamp next_at = {};                // Of commits: with those of `next` up to this one.
  std::optional<mvcc::KeyIsLocked> lock = {};  // That ends the page.
  std::string mark = {};                       // Of commits: see CommitsRequest.
};

// Fills a page.
class PageWriter {
 public:
  explicit PageWriter(ExportRequest request);

  const KeyRange& range() const { return request_.range; }
  bool is_full() const { return !page_.pairs.empty() && page_.pairs.size() >= request_.page_bytes; }
  // Returns by how much the page has grown.
  std::size_t Add(const pairs::Pair& pair);
  // The region has no more. `is_encoded`: its borders are keys in their comparable form.
  void EndWith(const store::Region& region, bool is_encoded);
  ExportPage& page() { return page_; }

 private:
  const ExportRequest request_;
  ExportPage page_;
};

}  // namespace rutile::kv
