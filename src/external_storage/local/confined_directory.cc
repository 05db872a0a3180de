#include "external_storage/local/confined_directory.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/core.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <string_view>
#include <utility>
#include <vector>

#include "base/printable.h"
#include "env/posix/descriptor.h"
#include "env/posix/posix_clock.h"
#include "external_storage/paths.h"

namespace rutile::external {
namespace {

constexpr mode_t kSharedFileMode = 0644;
constexpr mode_t kSharedDirectoryMode = 0755;
constexpr int kDirectoryFlags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;

enum class IfMissing : std::uint8_t { kFail, kCreate };

Status CheckIsRegular(const struct stat& info, const std::string& path) {
  if (S_ISREG(info.st_mode)) return {};
  return Status(Code::kFailedPrecondition,
                path + (S_ISLNK(info.st_mode)
                            ? " is a symbolic link, which is not followed; use the real path"
                            : " is not a regular file"));
}

// Adds permissions that the umask has removed. Some network file systems have no modes and fail the
// call, which does no harm.
void AddPermissions(const posix::Descriptor& file, mode_t mode) {
  struct stat info {};
  if (::fstat(file.get(), &info) == 0) ::fchmod(file.get(), (info.st_mode & ALLPERMS) | mode);
}

// An open directory. Its methods take the name of a direct child.
class OpenDirectory {
 public:
  // Opens an absolute path, and follows symbolic links in it.
  static Result<OpenDirectory> OpenTrusted(const std::string& path, IfMissing if_missing) {
    const int fd = ::open(path.empty() ? "/" : path.c_str(), kDirectoryFlags);
    if (fd >= 0) return OpenDirectory(posix::Descriptor(fd), Printable(path));
    const int error = errno;
    const std::size_t slash = path.rfind('/');
    if (error != ENOENT || if_missing == IfMissing::kFail || slash == std::string::npos) {
      return posix::FileError("open", Printable(path), error);
    }
    RUTILE_ASSIGN_OR_RETURN(const OpenDirectory parent,
                            OpenTrusted(path.substr(0, slash), if_missing));
    return parent.OpenChild(path.substr(slash + 1), if_missing);
  }

  Result<OpenDirectory> OpenChild(const std::string& name, IfMissing if_missing) const {
    // If the directory cannot be created because it exists, opening it succeeds.
    const bool creates = if_missing == IfMissing::kCreate;
    const bool is_new = creates && ::mkdirat(fd(), name.c_str(), kSharedDirectoryMode) == 0;
    const int create_error = errno;
    posix::Descriptor child(::openat(fd(), name.c_str(), kDirectoryFlags | O_NOFOLLOW));
    if (child.get() < 0) {
      const int error = errno;
      if (creates && !is_new && error == ENOENT) return ErrorAt("create", name, create_error);
      if (const Result<struct stat> info = Stat(name); info.ok() && S_ISLNK(info.value().st_mode)) {
        return CheckIsRegular(info.value(), PathOf(name));
      }
      return ErrorAt("open", name, error);
    }
    if (is_new) AddPermissions(child, kSharedDirectoryMode);
    // Another thread may have created the directory without having synced it yet.
    if (creates) RUTILE_RETURN_IF_ERROR(Sync());
    return OpenDirectory(std::move(child), PathOf(name));
  }

  Result<std::string> Read(const std::string& name, std::uint64_t offset, std::uint64_t length,
                           std::uint64_t max_bytes) const {
    // The first check avoids opening a device. The flags and the second check cover a file that is
    // replaced in between.
    RUTILE_ASSIGN_OR_RETURN(struct stat info, Stat(name));
    RUTILE_RETURN_IF_ERROR(CheckIsRegular(info, PathOf(name)));
    posix::Descriptor file(
        ::openat(fd(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
    if (file.get() < 0 || ::fstat(file.get(), &info) != 0) return ErrorAt("open", name, errno);
    RUTILE_RETURN_IF_ERROR(CheckIsRegular(info, PathOf(name)));
    const auto end = static_cast<std::uint64_t>(info.st_size);
    offset = std::min(offset, end);
    const std::uint64_t size = std::min(length, end - offset);
    if (size > max_bytes) {
      return Status(Code::kFailedPrecondition,
                    fmt::format("{} is too large: it has {} bytes, and the limit is {}",
                                PathOf(name), size, max_bytes));
    }
    return posix::NewFile(std::move(file), PathOf(name))->ReadAt(offset, size);
  }

  Status Write(const std::string& name, std::string_view bytes) const {
    if (const Result<struct stat> existing = Stat(name); existing.ok()) {
      RUTILE_RETURN_IF_ERROR(CheckIsRegular(existing.value(), PathOf(name)));
    }
    // Several nodes may write to one shared directory.
    const std::string temporary = fmt::format("{:016x}.tmp", posix::RandomSeed());
    posix::Descriptor descriptor(::openat(
        fd(), temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kSharedFileMode));
    if (descriptor.get() < 0) return ErrorAt("create", name, errno);
    AddPermissions(descriptor, kSharedFileMode);
    const std::unique_ptr<File> file = posix::NewFile(std::move(descriptor), PathOf(name));
    Status status = file->WriteAt(0, bytes);
    if (status.ok()) status = file->Sync();
    if (status.ok() && ::renameat(fd(), temporary.c_str(), fd(), name.c_str()) != 0) {
      status = ErrorAt("rename to", name, errno);
    }
    if (status.ok()) return Sync();
    ::unlinkat(fd(), temporary.c_str(), 0);
    return status;
  }

  Status Remove(const std::string& name) const {
    return ::unlinkat(fd(), name.c_str(), 0) == 0 ? Status() : ErrorAt("remove", name, errno);
  }

  Result<std::vector<std::string>> List() const {
    struct dirent** entries = nullptr;
    const int count = ::scandirat(fd(), ".", &entries, nullptr, nullptr);
    if (count < 0) return posix::FileError("list", path_, errno);
    std::vector<std::string> names;
    for (int i = 0; i < count; ++i) {
      const std::string_view name = entries[i]->d_name;
      if (name != "." && name != "..") names.emplace_back(name);
      std::free(entries[i]);
    }
    std::free(entries);
    std::ranges::sort(names);
    return names;
  }

 private:
  OpenDirectory(posix::Descriptor descriptor, std::string path)
      : descriptor_(std::move(descriptor)), path_(std::move(path)) {}

  int fd() const { return descriptor_.get(); }
  std::string PathOf(const std::string& name) const { return path_ + "/" + Printable(name); }
  Status ErrorAt(const char* what, const std::string& name, int error) const {
    return posix::FileError(what, PathOf(name), error);
  }
  Result<struct stat> Stat(const std::string& name) const {
    struct stat info {};
    if (::fstatat(fd(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0) return info;
    return ErrorAt("open", name, errno);
  }
  Status Sync() const {
    // EINVAL means that the file system cannot sync directories, as with CIFS.
    if (::fsync(fd()) == 0 || errno == EINVAL) return {};
    return posix::FileError("fsync", path_, errno);
  }

  posix::Descriptor descriptor_;
  std::string path_;  // It is printable, and used only in error messages.
};

class ConfinedDirectory final : public Storage {
 public:
  ConfinedDirectory(std::string root, std::string below, std::uint64_t max_get_bytes)
      : location_(Printable(below.empty() ? root : root + "/" + below)),
        root_(std::move(root)),
        below_(std::move(below)),
        max_get_bytes_(max_get_bytes) {}

  const std::string& location() const override { return location_; }

  Status Put(const std::string& name, std::string_view bytes) override {
    RUTILE_ASSIGN_OR_RETURN(const OpenDirectory parent, OpenParent(name, IfMissing::kCreate));
    return parent.Write(LastPart(name), bytes);
  }
  Result<std::string> Get(const std::string& name) override {
    return GetRange(name, 0, UINT64_MAX);
  }
  Result<std::string> GetRange(const std::string& name, std::uint64_t offset,
                               std::uint64_t length) override {
    RUTILE_ASSIGN_OR_RETURN(const OpenDirectory parent, OpenParent(name, IfMissing::kFail));
    return parent.Read(LastPart(name), offset, length, max_get_bytes_);
  }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    RUTILE_RETURN_IF_ERROR(CheckFileName(directory));
    const Result<OpenDirectory> opened = Walk(directory, IfMissing::kFail);
    if (opened.status().code() == Code::kNotFound) return std::vector<std::string>();
    if (!opened.ok()) return opened.status();
    return opened.value().List();
  }
  Status Remove(const std::string& name) override {
    const Result<OpenDirectory> parent = OpenParent(name, IfMissing::kFail);
    Status status = parent.ok() ? parent.value().Remove(LastPart(name)) : parent.status();
    return status.code() == Code::kNotFound ? Status() : std::move(status);
  }

 private:
  static std::string LastPart(const std::string& name) { return name.substr(name.rfind('/') + 1); }

  Result<OpenDirectory> OpenParent(const std::string& name, IfMissing if_missing) const {
    RUTILE_RETURN_IF_ERROR(CheckFileName(name));
    return Walk(name.substr(0, name.rfind('/') + 1), if_missing);
  }
  Result<OpenDirectory> Walk(const std::string& directory, IfMissing if_missing) const {
    RUTILE_ASSIGN_OR_RETURN(OpenDirectory current, OpenDirectory::OpenTrusted(root_, if_missing));
    for (const std::string& part : NonEmptyParts(below_ + "/" + directory, '/')) {
      RUTILE_ASSIGN_OR_RETURN(current, current.OpenChild(part, if_missing));
    }
    return current;
  }

  const std::string location_;
  const std::string root_;
  const std::string below_;
  const std::uint64_t max_get_bytes_;
};

}  // namespace

std::unique_ptr<Storage> NewConfinedDirectory(std::string root, std::string below,
                                              std::uint64_t max_get_bytes) {
  RUTILE_CHECK(CheckPath(below).ok(), "the caller must check the path");
  return std::make_unique<ConfinedDirectory>(std::move(root), std::move(below), max_get_bytes);
}

}  // namespace rutile::external
