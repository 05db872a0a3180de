#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "store/read/read_delegate.h"

namespace rutile::br {

// The part of one requested range that lies in one region.
struct RegionRange {
  KeyRange keys = {};  // User keys.
  store::LeaseState replica = {};
};

// Divides the ranges of a backup by the regions that this store can read.
//
// It looks a region up only when its turn comes, so it follows splits, merges and leader changes.
// Its results are in key order and never overlap, even if the requested ranges do. It skips the
// keys that other stores must back up. The work is linear in the number of ranges and regions.
//
// Not thread-safe.
class RangePlanner {
 public:
  // Works like Store::SeekRegion().
  using SeekRegion = std::function<std::optional<store::LeaseState>(std::string_view key)>;
  struct Options {
    bool has_encoded_keys = true;  // Region boundaries compare with memcomparable keys.
    bool allows_followers = false;
  };

  RangePlanner(std::vector<KeyRange> ranges, const Options& options, SeekRegion seek)
      : ranges_(std::move(ranges)), options_(options), seek_(std::move(seek)) {}

  // Returns nullopt when nothing is left. The first call sorts the ranges.
  std::optional<RegionRange> Next();

 private:
  // Returns the first user key at or after a region boundary.
  std::string FirstKeyFrom(const std::string& boundary) const;

  std::vector<KeyRange> ranges_;
  const Options options_;
  const SeekRegion seek_;
  bool is_sorted_ = false;
  std::size_t index_ = 0;  // The ranges before this one are done.
  std::string position_;   // The user keys before this one are done.
};

}  // namespace rutile::br
