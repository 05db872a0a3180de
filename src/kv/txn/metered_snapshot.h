#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "engine/kv_engine.h"

namespace rutile::kv {

// A snapshot that fails point lookups once they have returned too many bytes.
//
// A transactional write command is evaluated in one step and keeps what it reads: values for a
// pessimistic lock's response, and other transactions' locks for its errors. A few kilobytes of
// keys could otherwise load gigabytes.
//
// Not thread-safe. It must not outlive the snapshot that it wraps.
class MeteredSnapshot final : public engine::Snapshot {
 public:
  struct Limits {
    std::size_t value_bytes = std::size_t{256} << 20;
    // A lock takes several times its stored size once it is decoded.
    std::size_t lock_bytes = std::size_t{64} << 20;
  };

  MeteredSnapshot(const engine::Snapshot& snapshot, const Limits& limits)
      : snapshot_(snapshot), limits_(limits) {}

  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) const override {
    Result<std::optional<std::string>> found = snapshot_.Get(family, key);
    if (!found.ok() || !found.value()) return found;
    const bool is_lock = family == engine::ColumnFamily::kLock;
    const std::size_t limit = is_lock ? limits_.lock_bytes : limits_.value_bytes;
    std::size_t& used = is_lock ? lock_bytes_ : value_bytes_;
    used += found.value()->size();
    if (used <= limit) return found;
    return Status(Code::kInvalidArgument, "the request reads more than " + std::to_string(limit) +
                                              " bytes of " + (is_lock ? "locks" : "values") +
                                              "; send fewer keys at once");
  }
  std::unique_ptr<engine::Iterator> NewIterator(engine::ColumnFamily family,
                                                engine::Bounds bounds) const override {
    return snapshot_.NewIterator(family, std::move(bounds));
  }
  std::unique_ptr<engine::Cursor> NewVersionCursor() const override {
    return snapshot_.NewVersionCursor();
  }

 private:
  const engine::Snapshot& snapshot_;
  const Limits limits_;
  mutable std::size_t value_bytes_ = 0;
  mutable std::size_t lock_bytes_ = 0;
};

}  // namespace rutile::kv
