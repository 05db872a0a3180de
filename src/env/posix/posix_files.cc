#include "env/posix/posix_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <memory>
#include <utility>

#include "env/posix/descriptor.h"

namespace rutile::posix {
namespace {

Result<Descriptor> OpenDescriptor(const std::string& path, int flags) {
  while (true) {
    const int fd = ::open(path.c_str(), flags | O_CLOEXEC, 0644);
    if (fd >= 0) return Descriptor(fd);
    if (errno != EINTR) return FileError("open", path, errno);
  }
}

Status SyncFullDirectory(const std::string& full) {
  RUTILE_ASSIGN_OR_RETURN(const Descriptor descriptor,
                          OpenDescriptor(full, O_RDONLY | O_DIRECTORY));
  if (::fsync(descriptor.get()) == 0) return {};
  // A failed fsync must never be retried, even after ENOSPC, so the error code must not look
  // retryable.
  const Status failed = FileError("fsync", full, errno);
  return Status(Code::kIoError, failed.message());
}

// Returns the parent directory. `full` must not end with a slash.
std::string ParentOf(const std::string& full) {
  const std::size_t slash = full.rfind('/');
  if (slash == std::string::npos) return ".";
  return slash == 0 ? "/" : full.substr(0, slash);
}

class PosixLock final : public DirectoryLock {
 public:
  explicit PosixLock(Descriptor descriptor) : descriptor_(std::move(descriptor)) {}

 private:
  const Descriptor descriptor_;  // Closing it releases the lock.
};

}  // namespace

Result<std::unique_ptr<File>> PosixFileSystem::Open(const std::string& path) {
  RUTILE_ASSIGN_OR_RETURN(
      Descriptor descriptor,
      OpenDescriptor(FullPath(path), access_ == Access::kRead ? O_RDONLY : O_RDWR));
  return NewFile(std::move(descriptor), FullPath(path));
}

Result<std::unique_ptr<File>> PosixFileSystem::Create(const std::string& path) {
  RUTILE_ASSIGN_OR_RETURN(Descriptor descriptor,
                          OpenDescriptor(FullPath(path), O_RDWR | O_CREAT | O_TRUNC));
  return NewFile(std::move(descriptor), FullPath(path));
}

Result<std::string> PosixFileSystem::ReadAll(const std::string& path) {
  RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> file, Open(path));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, file->Size());
  return file->ReadAt(0, size);
}

Status PosixFileSystem::Rename(const std::string& from, const std::string& to) {
  if (::rename(FullPath(from).c_str(), FullPath(to).c_str()) != 0) {
    return FileError("rename", FullPath(from) + " to " + FullPath(to), errno);
  }
  return {};
}

Status PosixFileSystem::Remove(const std::string& path) {
  if (::unlink(FullPath(path).c_str()) != 0) return FileError("remove", FullPath(path), errno);
  return {};
}

bool PosixFileSystem::Exists(const std::string& path) {
  return ::access(FullPath(path).c_str(), F_OK) == 0;
}

Result<std::vector<std::string>> PosixFileSystem::List(const std::string& directory) {
  const std::unique_ptr<DIR, int (*)(DIR*)> stream(::opendir(FullPath(directory).c_str()),
                                                   ::closedir);
  if (stream == nullptr) return FileError("list", FullPath(directory), errno);
  std::vector<std::string> names;
  while (true) {
    // readdir() returns null both at the end and on an error. Only errno distinguishes the two.
    errno = 0;
    const dirent* const entry = ::readdir(stream.get());
    if (entry == nullptr) break;
    const std::string name = entry->d_name;
    if (name != "." && name != "..") names.push_back(name);
  }
  if (errno != 0) return FileError("list", FullPath(directory), errno);
  std::sort(names.begin(), names.end());
  return names;
}

Status PosixFileSystem::CreateDirectories(const std::string& path) {
  const std::string full = FullPath(path);
  for (std::size_t end = full.find('/', 1);; end = full.find('/', end + 1)) {
    const std::string prefix = full.substr(0, end);
    const bool is_last = end == std::string::npos;
    const bool is_new = ::mkdir(prefix.c_str(), 0755) == 0;
    if (!is_new && errno != EEXIST) return FileError("create directory", prefix, errno);
    if (is_new || is_last) RUTILE_RETURN_IF_ERROR(SyncFullDirectory(ParentOf(prefix)));
    if (is_last) return {};
  }
}

Status PosixFileSystem::SyncDirectory(const std::string& directory) {
  return SyncFullDirectory(FullPath(directory));
}

Result<std::unique_ptr<DirectoryLock>> PosixFileSystem::Lock(const std::string& path) {
  const std::string full = FullPath(path);
  Result<Descriptor> opened = OpenDescriptor(full, O_RDWR | O_CREAT);
  const bool is_read_only =
      access_ == Access::kRead && opened.status().code() == Code::kFailedPrecondition;
  if (is_read_only) {
    opened = OpenDescriptor(full, O_RDONLY);
    if (opened.status().code() == Code::kNotFound) {
      return std::unique_ptr<DirectoryLock>(new PosixLock(Descriptor(-1)));
    }
  }
  RUTILE_RETURN_IF_ERROR(opened.status());
  Descriptor descriptor = std::move(opened).value();
  if (::flock(descriptor.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return FileError("lock", full, errno);
    char holder[32] = {};
    const ssize_t n = ::pread(descriptor.get(), holder, sizeof(holder) - 1, 0);
    return Status(Code::kAlreadyExists,
                  root_ + " is in use by process " +
                      (n > 0 ? std::string(holder, static_cast<std::size_t>(n)) : "(unknown)") +
                      "; stop that process or use another data directory");
  }
  if (is_read_only) return std::unique_ptr<DirectoryLock>(new PosixLock(std::move(descriptor)));
  const std::string pid = std::to_string(::getpid());
  if (::ftruncate(descriptor.get(), 0) != 0 ||
      ::pwrite(descriptor.get(), pid.data(), pid.size(), 0) != static_cast<ssize_t>(pid.size())) {
    return FileError("write", full, errno);
  }
  return std::unique_ptr<DirectoryLock>(new PosixLock(std::move(descriptor)));
}

Result<std::uint64_t> PosixFileSystem::FreeBytesIn(const std::string& directory) {
  const std::string full = FullPath(directory);
  struct statvfs info {};
  if (::statvfs(full.c_str(), &info) != 0) return FileError("statvfs", full, errno);
  return std::uint64_t{info.f_bavail} * info.f_frsize;
}

}  // namespace rutile::posix
