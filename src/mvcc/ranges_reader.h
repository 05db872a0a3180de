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

// Reads several key ranges at one timestamp, in batches, and stops at the first blocking lock. It
// uses point gets for single-key ranges and a Scanner for the others.
//
// Not thread-safe. It must not outlive the snapshot.
class RangesReader {
 public:
  struct Range {
    KeyRange keys = {};
    bool is_point = false;  // The range can only contain `keys.lower`.
  };
  struct Options {
    std::vector<Range> ranges = {};  // Read in order, or in reverse if `is_descending`.
    View view = {};
    bool is_descending = false;
    bool key_only = false;
    engine::Bounds within = {};  // See Scanner::Options::within.
  };

  RangesReader(const engine::Snapshot& snapshot, Options options);

  // Passes up to `max_pairs` more pairs to `sink`, and stops after the long value that reaches
  // `max_bytes`. Skipped keys count against the limit too, so a call may yield nothing although
  // is_done() is false. It must not be called again after an error.
  Status Read(std::size_t max_pairs, PairSink& sink, std::size_t max_bytes = std::size_t{1} << 20);
  // Returns the keys of the point ranges among the next `count` ranges.
  std::vector<std::string> NextPointKeys(std::size_t count) const;
  // Returns the total size of the pairs from the last Read().
  std::size_t batch_bytes() const { return batch_bytes_; }
  // Returns the work of all calls of Read().
  ReadStats stats() const;
  // Returns the size of the largest pair so far. Pairs with short values may not count.
  std::size_t largest_pair_bytes() const { return largest_pair_bytes_; }
  // Returns the key of the most recent pair, which may be from an earlier Read().
  const std::string& last_key() const { return last_key_; }
  // Returns whether all ranges have been read, or a lock or a newer record stops the read.
  bool is_done() const {
    return lock_ || is_outdated_ || finished_ranges_ == options_.ranges.size();
  }
  const std::optional<KeyIsLocked>& lock() const { return lock_; }
  // Returns whether a later read of the same keys and snapshot could have another result, because
  // of a lock or a newer record. REQUIRES: the view has `detects_newer_data`.
  bool met_newer_data() const { return scans_met_newer_data_ || point_reader_.met_newer_data(); }
  // Returns NotLatestError() if a NewerRecord has stopped the read.
  Status CheckLatest() const;

 private:
  const Range& range(std::size_t ahead = 0) const;
  void Emit(const std::string& key, const std::string& value, Timestamp commit_ts, PairSink& sink);
  // These return how much of the `max_pairs` budget they used.
  Result<std::size_t> ReadPoint(PairSink& sink);
  Result<std::size_t> Scan(std::size_t max_pairs, PairSink& sink);

  const engine::Snapshot& snapshot_;
  const Options options_;
  std::size_t finished_ranges_ = 0;
  ReadStats stats_;  // It lacks the versions of `point_reader_` and `scanner_`.
  std::size_t batch_bytes_ = 0;
  std::size_t largest_pair_bytes_ = 0;
  std::string last_key_;
  Reader point_reader_;
  std::unique_ptr<Scanner> scanner_;  // Scans the current range. Null between ranges.
  std::optional<KeyIsLocked> lock_;
  bool scans_met_newer_data_ = false;
  bool is_outdated_ = false;  // The read has stopped at a NewerRecord.
};

}  // namespace rutile::mvcc
