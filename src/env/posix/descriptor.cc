#include "env/posix/descriptor.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <cerrno>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <string_view>

namespace rutile::posix {
namespace {

Code CodeOf(int error) {
  switch (error) {
    case ENOENT:
    case ENOTDIR: return Code::kNotFound;
    case EEXIST: return Code::kAlreadyExists;
    case ENOSPC:
    case EDQUOT:
    case EMFILE:
    case ENFILE:
    case ENOMEM: return Code::kResourceExhausted;
    case EACCES:
    case EPERM:
    case EROFS: return Code::kFailedPrecondition;
    default: return Code::kIoError;
  }
}

const char* Advice(int error) {
  switch (error) {
    case ENOSPC: return "; free space on this disk or move the directory to a larger one";
    case EDQUOT:
      return "; raise the quota of this user or directory, or delete files that count toward it";
    case EMFILE: return "; raise the limit on open files (ulimit -n)";
    case ENFILE: return "; raise the system's limit on open files (sysctl fs.file-max)";
    case ENOMEM: return "; the system is out of memory";
    case EACCES:
    case EPERM: return "; give the user that runs this process permission to access it";
    case EROFS: return "; the file system is mounted read-only, check the kernel log";
    case EIO: return "; the disk is failing, check the kernel log";
    default: return "";
  }
}

class PosixFile final : public File {
 public:
  PosixFile(Descriptor descriptor, std::string path)
      : descriptor_(std::move(descriptor)), path_(std::move(path)) {}

  Status WriteAt(std::uint64_t offset, std::string_view data) override {
    while (!data.empty()) {
      const ssize_t n =
          ::pwrite(descriptor_.get(), data.data(), data.size(), static_cast<off_t>(offset));
      if (n < 0) {
        if (errno == EINTR) continue;
        return FileError("write", path_, errno);
      }
      offset += static_cast<std::uint64_t>(n);
      data.remove_prefix(static_cast<std::size_t>(n));
    }
    return {};
  }

  Status ReadInto(std::uint64_t offset, std::size_t size, std::string* out) const override {
    out->resize(size);
    std::size_t done = 0;
    while (done < size) {
      const ssize_t n = ::pread(descriptor_.get(), out->data() + done, size - done,
                                static_cast<off_t>(offset + done));
      if (n < 0) {
        if (errno == EINTR) continue;
        return FileError("read", path_, errno);
      }
      if (n == 0) break;
      done += static_cast<std::size_t>(n);
    }
    out->resize(done);
    return {};
  }

  Result<std::uint64_t> Size() const override {
    struct stat info {};
    if (::fstat(descriptor_.get(), &info) != 0) return FileError("stat", path_, errno);
    return static_cast<std::uint64_t>(info.st_size);
  }

  Status Truncate(std::uint64_t size) override {
    while (::ftruncate(descriptor_.get(), static_cast<off_t>(size)) != 0) {
      if (errno != EINTR) return FileError("truncate", path_, errno);
    }
    return {};
  }

  Status Reserve(std::uint64_t size) override {
    while (::fallocate(descriptor_.get(), FALLOC_FL_KEEP_SIZE, 0, static_cast<off_t>(size)) != 0) {
      if (errno == EOPNOTSUPP || errno == ENOSYS) {
        return Status(Code::kUnimplemented, "the file system cannot preallocate " + path_);
      }
      if (errno != EINTR) return FileError("allocate", path_, errno);
    }
    return {};
  }

  Status Sync() override {
    // Never retry, not even on EINTR: a second call may report success for data that the first one
    // lost.
    if (::fdatasync(descriptor_.get()) != 0) return FileError("fdatasync", path_, errno);
    return {};
  }

  void DropCache() override { ::posix_fadvise(descriptor_.get(), 0, 0, POSIX_FADV_DONTNEED); }

 private:
  const Descriptor descriptor_;
  const std::string path_;
};

}  // namespace

Status FileError(const char* what, const std::string& path, int error) {
  return Status(CodeOf(error),
                std::string(what) + " " + path + ": " + std::strerror(error) + Advice(error));
}

std::unique_ptr<File> NewFile(Descriptor descriptor, std::string path) {
  return std::make_unique<PosixFile>(std::move(descriptor), std::move(path));
}

Result<std::unique_ptr<File>> CreateUnnamedFile(std::uint64_t* free_bytes) {
  const char* const chosen = ::secure_getenv("TMPDIR");
  std::string path = chosen != nullptr && *chosen != '\0' ? chosen : "/var/tmp";
  path += "/rutile-XXXXXX";
  Descriptor descriptor(::mkostemp(path.data(), O_CLOEXEC));
  struct statvfs disk {};
  if (descriptor.get() < 0 || ::unlink(path.c_str()) != 0 ||
      ::fstatvfs(descriptor.get(), &disk) != 0) {
    return FileError("create", path, errno);
  }
  *free_bytes = std::uint64_t{disk.f_bavail} * disk.f_frsize;
  return NewFile(std::move(descriptor), path);
}

}  // namespace rutile::posix
