#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::store {

// The amount of work that a reader may do in one call, before it must let other reads use the
// thread. Work is counted in records and bytes instead of time, so that a simulated run stays
// deterministic.
//
// The first slice runs on the thread that serves all clients. Deletion tombstones do not count as
// records, so an iterator created in that slice must be bounded by max_skipped(). A reader that
// needs a second slice therefore creates new iterators there and resumes where it stopped.
//
// Not thread-safe: it is used by one reader during one call.
class TimeSlice {
 public:
  enum class Kind : std::uint8_t { kFirst, kSubsequent };
  // The defaults are about a millisecond of work, so few reads need a second slice.
  struct Limits {
    std::size_t records = 1024;  // Records examined, whether or not they are returned.
    std::size_t bytes = std::size_t{1} << 20;
  };

  TimeSlice(const Limits& limits, Kind kind) : limits_(limits), is_first_(kind == Kind::kFirst) {}
  TimeSlice(const TimeSlice&) = delete;
  TimeSlice& operator=(const TimeSlice&) = delete;

  // Announces that the read returns at most `records` records. If it is only a few slices long, the
  // first slice grows to hold all of it. Finishing a response on another CPU makes each record that
  // was read before the move about half more expensive, which pays only if most are read after it.
  void ExpectRecords(std::size_t records) {
    if (!is_first_ || records >= kMaxStretch * limits_.records) return;
    limits_.records = std::max(limits_.records, records + kRecordsPerLookup + 1);
  }

  // Counts an iterator step to a record of `bytes`. A reader that bounds its own steps may count
  // one that has covered several `keys` as a single record.
  void CountRecord(std::size_t bytes, std::size_t keys = 1) {
    ++records_;
    keys_ += keys;
    bytes_ += bytes;
  }
  // Counts a point lookup, which costs as much as several iterator steps.
  void CountLookup(std::size_t bytes) {
    records_ += kRecordsPerLookup;
    if (bytes > 0) ++keys_;
    bytes_ += bytes;
  }
  // Counts `bytes` that were added to the response.
  void CountResponseBytes(std::size_t bytes) { response_bytes_ += bytes; }

  bool IsExhausted() const { return records_ >= limits_.records || bytes_ >= limits_.bytes; }
  // Returns how many more records may be examined. It is at least one, so that every slice makes
  // progress.
  std::size_t records_left() const {
    return records_ < limits_.records ? limits_.records - records_ : 1;
  }

  bool is_first() const { return is_first_; }
  // Returns the value for engine::Bounds::max_skipped. Zero means no limit.
  std::uint64_t max_skipped() const { return is_first_ ? kMaxSkipped : 0; }
  // Returns whether an iterator with this status stopped because it reached max_skipped().
  static bool HasSkippedTooMany(const Status& status) {
    return status.code() == Code::kDeadlineExceeded;
  }

  // Declares that the reader has not replied yet, and must be called again with the same snapshot.
  void Yield() { has_yielded_ = true; }
  bool has_yielded() const { return has_yielded_; }
  std::size_t response_bytes() const { return response_bytes_; }
  std::size_t bytes() const { return bytes_; }
  std::size_t keys() const { return keys_; }

  // Marks the read as sampled for LoadSamples. `*key` receives the first key that the reader passes
  // to RecordKey(), which must be encoded like a region boundary.
  void CaptureFirstKey(std::optional<std::string>* key) { key_ = key; }
  bool wants_key() const { return key_ != nullptr && !key_->has_value(); }
  void RecordKey(std::string_view key) {
    if (wants_key()) *key_ = key;
  }

 private:
  static constexpr std::size_t kRecordsPerLookup = 8;
  static constexpr std::size_t kMaxStretch = 3;
  // Skipping this many deletion tombstones takes about half a millisecond. Transactions leave one
  // in the lock CF for each lock that has reached RocksDB.
  static constexpr std::uint64_t kMaxSkipped = 4096;

  Limits limits_;
  const bool is_first_;
  std::size_t records_ = 0;
  std::size_t bytes_ = 0;
  std::size_t keys_ = 0;
  std::size_t response_bytes_ = 0;
  bool has_yielded_ = false;
  std::optional<std::string>* key_ = nullptr;  // Null unless the read is sampled.
};

}  // namespace rutile::store
