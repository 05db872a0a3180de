#pragma once

#include <cstdio>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"

namespace rutile::cmd {

// Appends to the file that has a path now, so that the file can be rotated without a signal.
//
// Not thread-safe.
class LogFile {
 public:
  explicit LogFile(std::string path) : path_(std::move(path)) {}

  // Opens or creates the file. Fails with kInvalidArgument, and then keeps the one that was open.
  Status Open();
  // Opens the path again first if the file has been renamed or deleted. REQUIRES: it is open.
  void Append(std::string_view text);

 private:
  const std::string path_;
  std::unique_ptr<std::FILE, int (*)(std::FILE*)> file_{nullptr, std::fclose};
};

}  // namespace rutile::cmd
