#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::store {

// What a reader may use up at once, while others wait for the same thread. It is counted and not
// timed, so that a simulated run stays a function of its seed.
//
// The first turn is taken where all clients are served. There an iterator must not lead over any
// number of deleted keys, which are no records to count: it is made with max_skipped(), and a
// reader for which the first turn was not enough makes others in the second and begins anew.
class ReadTurn {
 public:
  enum class Kind : std::uint8_t { kFirst, kFurther };
  // About a millisecond of work: few reads need a second turn.
  struct Limits {
    std::size_t records = 1024;  // Looked at, whether the answer has them or not.
    std::size_t bytes = std::size_t{1} << 20;
  };

  ReadTurn(const Limits& limits, Kind kind) : limits_(limits), is_first_(kind == Kind::kFirst) {}
  ReadTurn(const ReadTurn&) = delete;
  ReadTurn& operator=(const ReadTurn&) = delete;

  // The reader has stepped to one more record of so many bytes.
  void Step(std::size_t bytes) {
    ++records_;
    bytes_ += bytes;
  }
  // It has looked up a record by its key, which costs as much as some steps.
  void LookUp(std::size_t bytes) {
    records_ += kStepsOfLookup;
    bytes_ += bytes;
  }
  // Its answer has become longer by so many bytes.
  void Keep(std::size_t bytes) { kept_bytes_ += bytes; }

  bool IsOver() const { return records_ >= limits_.records || bytes_ >= limits_.bytes; }
  // How many more records may be looked at; at least one, so that every turn gets somewhere.
  std::size_t records_left() const {
    return records_ < limits_.records ? limits_.records - records_ : 1;
  }

  bool is_first() const { return is_first_; }
  // For engine::Bounds.
  std::uint64_t max_skipped() const { return is_first_ ? kMaxSkipped : 0; }
  // Whether an iterator has ended since it would have led over more.
  static bool HasSkippedTooMany(const Status& status) {
    return status.code() == Code::kDeadlineExceeded;
  }

  // The reader has not answered yet, and is to be called again with the same data.
  void GoOn() { goes_on_ = true; }
  bool goes_on() const { return goes_on_; }
  std::size_t kept_bytes() const { return kept_bytes_; }
  std::size_t bytes() const { return bytes_; }

  // The read is one of the store's LoadSamples: `*key` gets the first key that its reader notes, in
  // the form of borders.
  void WantKey(std::optional<std::string>* key) { key_ = key; }
  bool wants_key() const { return key_ != nullptr && !key_->has_value(); }
  void NoteKey(std::string_view key) {
    if (wants_key()) *key_ = key;
  }

 private:
  static constexpr std::size_t kStepsOfLookup = 8;
  // Half a millisecond. Transactions leave a deleted lock for each key that they write.
  static constexpr std::uint64_t kMaxSkipped = 4096;

  const Limits limits_;
  const bool is_first_;
  std::size_t records_ = 0;
  std::size_t bytes_ = 0;
  std::size_t kept_bytes_ = 0;
  bool goes_on_ = false;
  std::optional<std::string>* key_ = nullptr;
};

}  // namespace rutile::store
