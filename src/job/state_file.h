#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "job/process.h"

namespace rutile::job {

// The local file in which a job keeps its checkpoint: lines of text, and a last one with their
// checksum. Not thread-safe.
class StateFile {
 public:
  StateFile(Process& process, const std::string& path);

  // Keeps other jobs from using the file while this object exists.
  Status Lock();
  // Returns nullopt if the file does not exist, and kFailedPrecondition if it is damaged.
  Result<std::optional<std::string>> Load() const;
  // Replaces the file atomically and durably. What `text` covers must be durable already.
  Status Save(const std::string& text);
  const std::string& path() const { return path_; }
  FileSystem& directory() const { return *files_; }

 private:
  const std::string path_;
  const std::string name_;
  const std::shared_ptr<FileSystem> files_;
  std::unique_ptr<DirectoryLock> lock_;
};

}  // namespace rutile::job
