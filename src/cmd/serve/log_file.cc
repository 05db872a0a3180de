#include "cmd/serve/log_file.h"

#include <sys/stat.h>

#include <cerrno>
#include <cstring>

namespace rutile::cmd {

Status LogFile::Open() {
  decltype(file_) opened(std::fopen(path_.c_str(), "ae"), std::fclose);
  if (opened == nullptr) return Status(Code::kInvalidArgument, path_ + ": " + std::strerror(errno));
  file_ = std::move(opened);
  return {};
}

void LogFile::Append(std::string_view text) {
  struct stat named = {};
  struct stat open = {};
  const bool is_current = ::stat(path_.c_str(), &named) == 0 &&
                          ::fstat(::fileno(file_.get()), &open) == 0 &&
                          named.st_dev == open.st_dev && named.st_ino == open.st_ino;
  if (!is_current) static_cast<void>(Open());  // The old file is better than none.
  std::fwrite(text.data(), 1, text.size(), file_.get());
  std::fflush(file_.get());
}

}  // namespace rutile::cmd
