#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/reader.h"
#include "mvcc/scanner.h"

namespace rutile::mvcc {

// What a transaction reads in several ranges, a part at a time, up to the first lock in its way.
//
// Not thread-safe; must not outlive the snapshot.
class RangesReader {
 public:
  struct Range {
    KeyRange keys = {};
    bool is_point = false;  // It can hold no other key than its lower border.
  };
  struct Options {
    std::vector<Range> ranges = {};  // Read in this order; downwards from the last.
    View view = {};
    bool is_descending = false;
    bool key_only = false;
    engine::Bounds within = {};  // As of Scanner.
  };

  RangesReader(const engine::Snapshot& snapshot, Options options);

  // Shows up to `most` further pairs, and stops after the long value that reaches `max_bytes`. Work
  // is bounded too, so there may be none though more are to come. After an error it must not be
  // called again.
  Status Read(std::size_t most, PairTaker& taker, std::size_t max_bytes = std::size_t{1} << 20);
  // Of the pairs that the last Read() has shown.
  std::size_t part_bytes() const { return part_bytes_; }
  // Returns how many pairs all calls of Read() have shown.
  std::size_t pairs() const { return pairs_; }
  // Returns the size of the largest pair so far. Pairs with short values may not count.
  std::size_t largest_pair_bytes() const { return largest_pair_bytes_; }
  // Of the last pair that was shown at all.
  const std::string& last_key() const { return last_key_; }
  // All is read, or a lock is in the way.
  bool is_over() const { return lock_ || finished_ranges_ == options_.ranges.size(); }
  const std::optional<KeyIsLocked>& lock() const { return lock_; }

 private:
  const Range& range() const;
  void Show(const std::string& key, const std::string& value, Timestamp commit, PairTaker& taker);
  // These return how much of `most` they have used.
  Result<std::size_t> ReadPoint(PairTaker& taker);
  Result<std::size_t> Scan(std::size_t most, PairTaker& taker);

  const engine::Snapshot& snapshot_;
  const Options options_;
  std::size_t finished_ranges_ = 0;
  std::size_t pairs_ = 0;
  std::size_t part_bytes_ = 0;
  std::size_t largest_pair_bytes_ = 0;
  std::string last_key_;
  Reader points_;
  std::unique_ptr<Scanner> scanner_;  // Of the range that is being read.
  std::optional<KeyIsLocked> lock_;
};

}  // namespace rutile::mvcc
