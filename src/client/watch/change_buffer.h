#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <set>
#include <utility>

#include "base/status.h"
#include "client/watch.h"
#include "client/watch/spill_file.h"

namespace rutile::client {

inline constexpr std::uint64_t kNoCeiling = std::numeric_limits<std::uint64_t>::max();

// Returns the memory that a change takes while it waits for delivery.
std::size_t MemoryOf(const Change& change);

// Sorts changes by commit order, removes duplicates, and releases them up to a resolved timestamp.
//
// Regions send their backlog in key order, so nothing can be released until all of it has been
// read, and waiting for the consumer would deadlock. A full buffer therefore keeps its older half,
// and spills the other rows to a file, from which they return when their turn comes.
//
// If that fails, or if the consumer does not keep up, it drops all rows above some timestamp, the
// ceiling. Once everything up to the ceiling has been taken, the owner must read the changes above
// it again.
//
// Not thread-safe.
class ChangeBuffer {
 public:
  ChangeBuffer(std::size_t max_bytes, CreateTemporaryFile create_file)
      : max_bytes_(max_bytes), spill_(std::move(create_file)) {}

  // `change` must be above the resolved timestamp of the last batch.
  void Add(Change change);
  // Gets back within the memory limit, which may lower the ceiling, and loads the next spilled rows
  // up to `frontier`. Call it before each Take(). Returns kResourceExhausted if the changes of one
  // timestamp exceed the limit.
  Status Prepare(std::uint64_t frontier);
  // Removes the oldest changes up to `frontier`, which must not exceed the ceiling. The batch ends
  // with the timestamp at which it reaches `batch_bytes`. Reaching the ceiling lifts it.
  WatchBatch Take(std::uint64_t frontier, std::size_t batch_bytes);
  void Clear();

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

  Status Trim(std::uint64_t frontier);

  const std::size_t max_bytes_;
  SpillFile spill_;
  std::set<Change, CommitOrder> changes_;
  std::size_t bytes_ = 0;
  std::uint64_t ceiling_ = kNoCeiling;
};

}  // namespace rutile::client
