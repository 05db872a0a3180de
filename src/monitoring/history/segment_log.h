#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "env/env.h"

namespace rutile::monitoring {

// Keeps the newest records of a sequence on disk, for data that is useful but dispensable.
//
// Records are appended to numbered segment files, and the oldest segment is deleted once the others
// hold enough records. Nothing is synced, so the records survive the death of the process but maybe
// not a power failure. A restart or an error begins a new segment, so no byte is ever overwritten,
// which encryption with AES-CTR requires. docs/internals/formats/history.md has the format.
//
// Not thread-safe. The methods block on the disk.
class SegmentLog {
 public:
  // Restarts leave short segments behind, so their number has a limit of its own.
  static constexpr std::size_t kMaxSegments = 256;

  // The log keeps at least the last `capacity` records, and at most a quarter more. `files`
  // outlives it.
  SegmentLog(FileSystem& files, std::string directory, std::size_t capacity)
      : files_(files), directory_(std::move(directory)), capacity_(capacity) {}

  // Returns the stored records, oldest first. A damaged record hides the rest of its segment. Call
  // it once, before Append().
  std::vector<std::string> Load();
  // After an error the record is lost, and the next call tries again with a new segment.
  Status Append(std::string_view record);

 private:
  std::string PathOf(std::uint64_t segment) const;
  Status BeginSegment();
  void DeleteOldSegments();

  FileSystem& files_;
  const std::string directory_;
  const std::size_t capacity_;
  std::map<std::uint64_t, std::size_t> counts_;  // The number of records in each segment.
  std::unique_ptr<File> file_;                   // The last segment, or null if none is open.
  std::uint64_t offset_ = 0;                     // The size of `file_`.
};

}  // namespace rutile::monitoring
