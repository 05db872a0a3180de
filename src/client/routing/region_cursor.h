#pragma once

#include <optional>
#include <string>
#include <utility>

#include "base/key_range.h"
#include "client/routing/region_cache.h"

namespace rutile::client {

// Walks a key range region by region. The caller sends a request to the region of RegionKey(),
// limits it with Clip(), and then skips what the response has covered. The position is a key, so
// concurrent splits and merges cause neither gaps nor repetitions.
//
// Keys are in the form that requests carry. Not thread-safe.
class RegionCursor {
 public:
  struct Options {
    // Whether region boundaries are memcomparable, as they are for all but raw keys in API V1.
    bool is_encoded = true;
    bool is_reverse = false;  // A reverse walk needs an upper bound, and RequestSpec::is_end_key.
  };
  RegionCursor(KeyRange range, Options options)
      : rest_(std::move(range)), options_(options), is_done_(rest_.empty()) {}

  bool is_done() const { return is_done_; }
  // These return the bound at which the walk continues, and the one at which it ends.
  const std::string& start() const { return options_.is_reverse ? rest_.upper : rest_.lower; }
  const std::string& end() const { return options_.is_reverse ? rest_.lower : rest_.upper; }
  std::optional<std::string> next() const {
    return is_done_ ? std::nullopt : std::optional(start());
  }

  // Returns start() in the form of region boundaries.
  std::string RegionKey() const;
  // Returns the part of the remaining range that is in the region. TiKV rejects bounds outside it.
  KeyRange Clip(const Route& route) const;
  // Continues after the region.
  void SkipRegion(const Route& route);
  // Continues after `key`, which has ended a full page.
  void SkipKey(const std::string& key);

 private:
  void MoveTo(std::string bound);

  KeyRange rest_;
  Options options_;
  bool is_done_;
};

}  // namespace rutile::client
