#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <set>

#include "base/status.h"
#include "client/watch.h"

namespace rutile::client {

inline constexpr std::uint64_t kNoCeiling = std::numeric_limits<std::uint64_t>::max();

// Returns the memory that a change takes while it waits for delivery.
std::size_t MemoryOf(const Change& change);

// Sorts changes by commit order, removes duplicates, and releases them up to a resolved timestamp.
//
// Regions send their backlog in key order, so nothing can be released until all of it has been
// read, and waiting for the consumer would deadlock. A full buffer therefore keeps its older half,
// and drops all rows above that half's last timestamp, the ceiling. Once everything up to the
// ceiling has been taken, the owner must read the changes above it again.
//
// Not thread-safe.
class ChangeBuffer {
 public:
  explicit ChangeBuffer(std::size_t max_bytes) : max_bytes_(max_bytes) {}

  // `change` must be above the resolved timestamp of the last batch.
  void Add(Change change);
  // Lowers the ceiling if the buffer is over its limit. Returns kResourceExhausted if the changes
  // of one timestamp exceed it.
  Status Trim();
  // Removes the oldest changes up to `frontier`, which must not exceed the ceiling. The batch ends
  // with the timestamp at which it reaches `batch_bytes`. Reaching the ceiling lifts it.
  WatchBatch Take(std::uint64_t frontier, std::size_t batch_bytes);

  bool HasChangesUpTo(std::uint64_t ts) const {
    return !changes_.empty() && changes_.begin()->commit_ts <= ts;
  }
  bool HasChangesAbove(std::uint64_t ts) const {
    return !changes_.empty() && changes_.rbegin()->commit_ts > ts;
  }
  std::uint64_t ceiling() const { return ceiling_; }
  std::size_t bytes() const { return bytes_; }

 private:
  struct CommitOrder {
    bool operator()(const Change& a, const Change& b) const;
  };

  const std::size_t max_bytes_;
  std::set<Change, CommitOrder> changes_;
  std::size_t bytes_ = 0;
  std::uint64_t ceiling_ = kNoCeiling;
};

}  // namespace rutile::client
