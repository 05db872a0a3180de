#pragma once

#include <unistd.h>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "base/status.h"
#include "env/env.h"

namespace rutile::posix {

// A file descriptor that closes itself.
class Descriptor {
 public:
  explicit Descriptor(int fd) : fd_(fd) {}
  Descriptor(Descriptor&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(fd_, other.fd_);
    return *this;
  }
  ~Descriptor() {
    if (fd_ >= 0) ::close(fd_);
  }
  int get() const { return fd_; }

 private:
  int fd_;
};

// Converts the errno of the failed operation `what` to a status, with advice where there is any.
Status FileError(const char* what, const std::string& path, int error);

// Returns a File that owns `descriptor`. `path` is used only in error messages.
std::unique_ptr<File> NewFile(Descriptor descriptor, std::string path);

// Creates a private file without a name, and reports the free space of its disk. The file is in
// $TMPDIR or else in /var/tmp, because /tmp is often in memory.
Result<std::unique_ptr<File>> CreateUnnamedFile(std::uint64_t* free_bytes);

}  // namespace rutile::posix
