#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"

namespace rutile::mvcc {

// How many times an iterator steps before it falls back to a seek. A step is much cheaper.
inline constexpr int kStepsBeforeSeek = 8;

// Loads long values from the default CF of one snapshot during a forward or backward scan. The
// values are stored in key order, so the next one is usually one iterator step away. The first is
// read with a point get, so that a scan that needs only one value creates no iterator.
//
// Not thread-safe. It must not outlive the snapshot.
class ValueCursor {
 public:
  enum class Direction : std::uint8_t { kForward, kBackward };

  // `bounds` are engine keys, and must contain every key that will be loaded.
  ValueCursor(const engine::Snapshot& snapshot, engine::Bounds bounds, Direction direction)
      : snapshot_(snapshot), bounds_(std::move(bounds)), direction_(direction) {}

  // Returns the value that the transaction `start_ts` put, or kCorruption if it is missing.
  // `lock_key` is from LockKey(). REQUIRES: it follows the previous key in scan direction.
  Result<std::string> Load(std::string_view lock_key, Timestamp start_ts);
  // Like Load(), but without a copy: the result is valid until the next call. Returns nullopt for
  // the first value and for any failure, and the caller then passes the same key to Load().
  std::optional<std::string_view> Peek(std::string_view lock_key, Timestamp start_ts);

 private:
  // Moves the iterator to target_, or to where it would be.
  void MoveToTarget();

  const engine::Snapshot& snapshot_;
  engine::Bounds bounds_;
  const Direction direction_;
  bool has_loaded_ = false;
  std::string target_ = {};
  std::unique_ptr<engine::Iterator> values_;  // Created when the second value is loaded.
};

// Returns the error for a put whose long value is missing from the default CF.
Status MissingValue(Timestamp start_ts);

}  // namespace rutile::mvcc
