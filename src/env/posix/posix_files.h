#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "env/env.h"

namespace rutile::posix {

// A FileSystem on a real directory. Error messages give the full path, the system's error and,
// where possible, advice on fixing it. Thread-safe.
class PosixFileSystem final : public FileSystem {
 public:
  // kRead opens files read-only, so that inspection tools work without write permission.
  enum class Access : std::uint8_t { kReadWrite, kRead };

  // Paths are relative to `root`, which need not exist yet.
  explicit PosixFileSystem(std::string root, Access access = Access::kReadWrite)
      : root_(std::move(root)), access_(access) {}

  Result<std::unique_ptr<File>> Open(const std::string& path) override;
  Result<std::unique_ptr<File>> Create(const std::string& path) override;
  Result<std::string> ReadAll(const std::string& path) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Status Remove(const std::string& path) override;
  bool Exists(const std::string& path) override;
  Result<std::vector<std::string>> List(const std::string& directory) override;
  Status CreateDirectories(const std::string& path) override;
  Status SyncDirectory(const std::string& directory) override;
  // With kRead on a directory that is not writable, the lock file does not get this process's id.
  // If there is no lock file either, the lock does nothing, because no node can run in such a
  // directory.
  Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) override;
  Result<std::uint64_t> FreeBytesIn(const std::string& directory) override;

  const std::string& root() const { return root_; }

 private:
  std::string FullPath(const std::string& path) const { return root_ + "/" + path; }

  const std::string root_;
  const Access access_;
};

}  // namespace rutile::posix
