#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace rutile::cmd {

// Persists the history of the transaction shell in a file that only its owner can read. The file
// keeps at least the newest kMinKeptLines lines, and Load() trims it when it has more than twice as
// many. Concurrent shells append to the same file.
//
// Not thread-safe.
class ShellHistory {
 public:
  static constexpr std::size_t kMinKeptLines = 1000;
  static constexpr std::size_t kMaxLineBytes = 4096;

  // If `path` is empty, nothing is persisted.
  explicit ShellHistory(std::string path) : path_(std::move(path)) {}

  // Returns the saved lines, oldest first, or kIoError if the file exists but cannot be read.
  Result<std::vector<std::string>> Load();
  // Returns false for a line that is empty, begins with a space, repeats the previous line or is
  // too long.
  bool ShouldRecord(const std::string& line) const;
  // Appends `line` to the file. Returns kIoError if that fails.
  Status Add(const std::string& line);

  // Returns ~/.rutile_history, or an empty string if HOME is not set.
  static std::string DefaultPath();

 private:
  Status Rewrite(const std::vector<std::string>& lines) const;
  Status IoError(const std::string& what) const;

  const std::string path_;
  std::string last_ = {};  // The most recent line in the history.
};

}  // namespace rutile::cmd
