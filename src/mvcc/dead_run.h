#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "engine/kv_engine.h"

namespace rutile::mvcc {

// Follows a scan through consecutive dead keys: those that have records, but nothing to return to
// this read or a later one. It adds long runs to the snapshot's engine::DeadSpans, and lets the
// scan seek past the spans that earlier scans have added. A run is added in adjoining pieces, so a
// scan that is abandoned still helps the next one.
//
// In the write CF, a key is a LockKey() that stands for all its versions, and times are timestamps.
// In the default CF, it is the engine key of a raw value, and times are Unix seconds.
//
// Not thread-safe. It must not outlive the snapshot.
class DeadRun {
 public:
  // A lookup takes a mutex, so only every so many dead keys cause one.
  static constexpr std::size_t kKeysPerLookup = 4;
  // A shorter run is added only if it connects two spans.
  static constexpr std::size_t kKeysPerPiece = 32;

  // `at` is the time of the read.
  DeadRun(const engine::Snapshot& snapshot, engine::ColumnFamily family, bool is_reverse,
          std::uint64_t at)
      : spans_(snapshot.dead_spans()), family_(family), is_reverse_(is_reverse), at_(at) {}

  // Appends a key that is dead from the time `since` on. Returns true if the run has also absorbed
  // a known span behind the key, and the scan must then continue with SeekPast().
  bool Extend(std::string_view key, std::uint64_t since);
  // Moves `records` to the first record after the run in scan direction. Without a run, that is the
  // first within its bounds.
  void SeekPast(engine::Iterator& records) const {
    is_reverse_ ? records.SeekBefore(front_) : records.Seek(front_);
  }
  // Ends the run, if any. The scan must call this if it passes a record without Extend().
  void End() {
    if (front_.empty()) return;
    if (previous_ == Previous::kPiece && keys_ > 0) AddPiece();
    front_.clear();
    StartPiece(Previous::kNothing);
  }

 private:
  // What the run has directly before the current piece.
  enum class Previous : std::uint8_t { kNothing, kPiece, kKnownSpan };

  // Sets `bound` to the inclusive lower or the exclusive upper bound of the key's records.
  void SetBound(std::string_view key, bool is_upper, std::string* bound) const;
  void StartPiece(Previous previous);
  void AddPiece();

  const engine::DeadSpans* const spans_;  // If it is null, no run ever begins.
  const engine::ColumnFamily family_;
  const bool is_reverse_;
  const std::uint64_t at_;
  bool is_eager_ = false;  // A simulation has lowered both thresholds to one key.
  Previous previous_ = Previous::kNothing;
  // The current piece reaches from back_ to front_ in scan direction. It has keys_ keys, which are
  // all dead from since_ on. Both bounds are empty between runs.
  std::string back_;
  std::string front_;
  std::size_t keys_ = 0;
  std::uint64_t since_ = 0;
};

}  // namespace rutile::mvcc
