#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::store {

// The amount of work that a reader may do in one call, before it must let other reads use the
// thread. Work is counted in records and bytes instead of time, so that a simulated run stays
// deterministic.
//
// The first slice runs on a thread that serves clients, so it reads only cached data. Deletion
// tombstones do not count as records, so its iterators must also be bounded by max_skipped(). Any
// read in it may thus be interrupted. The reader then yields, creates new iterators in the next
// slice, and resumes where it stopped.
//
// Not thread-safe: it is used by one reader during one call.
class TimeSlice {
 public:
  enum class Kind : std::uint8_t { kFirst, kSubsequent };
  // Keys that several threads read before the next slice. That slice gets their results from its
  // snapshot without waiting for the disk.
  struct Preload {
    // Makes the point reads that the reader will make for `key`. It is called concurrently, and
    // ignores errors, because the reader will meet them again.
    using Loader = std::function<void(const engine::Snapshot& snapshot, const std::string& key)>;

    std::vector<std::string> keys = {};
    Loader load = {};
  };
  // The defaults are about a millisecond of work, so few reads need a second slice.
  struct Limits {
    // Records examined, whether or not they are returned. With zero, only tiny reads begin.
    std::size_t records = 1024;
    std::size_t bytes = std::size_t{1} << 20;
  };

  TimeSlice(const Limits& limits, Kind kind) : limits_(limits), is_first_(kind == Kind::kFirst) {}
  TimeSlice(const TimeSlice&) = delete;
  TimeSlice& operator=(const TimeSlice&) = delete;

  // Announces that the read returns at most `records` records. If it is only a few slices long, the
  // first slice grows to hold all of it. Finishing a response on another CPU makes each record that
  // was read before the move about half more expensive, which pays only if most are read after it.
  void ExpectRecords(std::size_t records) {
    const std::size_t stretch = limits_.records == 0 ? kTinyRead : kMaxStretch * limits_.records;
    if (!is_first_ || records >= stretch) return;
    limits_.records = std::max(limits_.records, records + kRecordsPerLookup + 1);
  }

  void ExpectLookups(std::size_t keys) {
    if (limits_.records == 0) ExpectRecords(keys * kRecordsPerLookup);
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
  // Returns whether a read that has failed with `status` can be repeated in the next slice.
  bool WasInterrupted(const Status& status) const {
    return is_first_ && engine::IsInterrupted(status);
  }

  // Declares that the reader has not replied yet, and must be called again with the same snapshot.
  void Yield() { has_yielded_ = true; }
  bool has_yielded() const { return has_yielded_; }
  // It takes effect if the reader yields.
  void SetPreload(Preload preload) { preload_ = std::make_unique<Preload>(std::move(preload)); }
  std::unique_ptr<Preload> TakePreload() { return std::move(preload_); }
  std::size_t records() const { return records_; }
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
  // Reading fewer records costs less than moving to another thread.
  static constexpr std::size_t kTinyRead = 48;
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
  std::unique_ptr<Preload> preload_;
  std::optional<std::string>* key_ = nullptr;  // Null unless the read is sampled.
};

}  // namespace rutile::store
