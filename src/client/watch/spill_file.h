#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "base/status.h"
#include "client/watch.h"
#include "env/env.h"

namespace rutile::client {

// An empty file that disappears when it is closed.
struct TemporaryFile {
  std::unique_ptr<File> file = {};
  std::uint64_t max_bytes = 0;
};
using CreateTemporaryFile = std::function<Result<TemporaryFile>()>;

// Keeps sorted runs of puts and deletions in a temporary file, for an external merge sort. A run is
// a linked list of chunks, so only the position of its first one takes memory. The file is closed
// when the last chunk has been taken.
//
// Not thread-safe. Its calls block.
class SpillFile {
 public:
  struct Chunk {
    std::uint64_t first_ts = 0;  // The lowest commit timestamp of its rows.
    std::uint64_t offset = 0;
    std::uint64_t size = 0;    // Zero marks the end of a run.
    std::uint64_t memory = 0;  // The sum of MemoryOf() for its rows.

    friend auto operator<=>(const Chunk&, const Chunk&) = default;
  };

  // If `create` is empty, nothing can be added.
  explicit SpillFile(CreateTemporaryFile create) : create_(std::move(create)) {}

  // Adds `rows`, which are in commit order, in chunks that take about `chunk_bytes` of memory.
  // After an error, none of them has been added.
  Status AddRun(const std::vector<const Change*>& rows, std::size_t chunk_bytes);
  // Returns the chunk with the oldest row, or null.
  const Chunk* oldest() const { return runs_.empty() ? nullptr : &*runs_.begin(); }
  // Requires that oldest() is not null.
  Result<std::vector<Change>> TakeOldest();
  void Clear();

 private:
  const CreateTemporaryFile create_;
  TemporaryFile storage_;
  std::uint64_t size_ = 0;
  std::set<Chunk> runs_;  // It has the first remaining chunk of each.
};

}  // namespace rutile::client
