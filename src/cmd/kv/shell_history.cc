#include "cmd/kv/shell_history.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <utility>

#include "base/text.h"
#include "env/posix/read_file.h"

namespace rutile::cmd {
namespace {

// Writes `text` to a file that only its owner can read. Returns 0 or an errno value.
int WriteFile(const std::string& path, int flags, const std::string& text) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0600);
  if (fd < 0) return errno;
  // A single write() keeps the lines of concurrent shells from interleaving.
  const ssize_t written = ::write(fd, text.data(), text.size());
  const int error = written < 0 ? errno : std::cmp_less(written, text.size()) ? ENOSPC : 0;
  ::close(fd);
  return error;
}

}  // namespace

std::string ShellHistory::DefaultPath() {
  const char* home = std::getenv("HOME");
  return home == nullptr || *home == '\0' ? "" : std::string(home) + "/.rutile_history";
}

Status ShellHistory::IoError(const std::string& what) const {
  return Status(Code::kIoError, path_ + ": the history cannot be " + what + ": " +
                                    std::strerror(errno) + "; --history names another file");
}

Result<std::vector<std::string>> ShellHistory::Load() {
  std::vector<std::string> lines;
  if (path_.empty() || ::access(path_.c_str(), F_OK) != 0) return lines;
  constexpr std::size_t kMaxFileBytes = std::size_t{128} << 20;
  const Result<std::string> text = posix::ReadFile(path_, kMaxFileBytes);
  if (!text.ok()) {
    return Status(Code::kIoError,
                  std::string(text.status().message()) + "; --history names another file");
  }
  for (std::string_view rest = text.value(); !rest.empty();)
    lines.emplace_back(TakeField(&rest, '\n'));
  if (lines.size() > kMinKeptLines) {
    const bool needs_trim = lines.size() > 2 * kMinKeptLines;
    lines.erase(lines.begin(), lines.end() - static_cast<std::ptrdiff_t>(kMinKeptLines));
    if (needs_trim) RUTILE_RETURN_IF_ERROR(Rewrite(lines));
  }
  if (!lines.empty()) last_ = lines.back();
  return lines;
}

bool ShellHistory::ShouldRecord(const std::string& line) const {
  return !line.empty() && line.front() != ' ' && line != last_ && line.size() <= kMaxLineBytes;
}

Status ShellHistory::Add(const std::string& line) {
  last_ = line;
  if (path_.empty()) return {};
  errno = WriteFile(path_, O_APPEND, line + "\n");
  return errno == 0 ? Status() : IoError("written");
}

Status ShellHistory::Rewrite(const std::vector<std::string>& lines) const {
  std::string text;
  for (const std::string& line : lines) text += line + "\n";
  const std::string next = path_ + ".new";
  errno = WriteFile(next, O_TRUNC, text);
  if (errno != 0 || std::rename(next.c_str(), path_.c_str()) != 0) return IoError("written");
  return {};
}

}  // namespace rutile::cmd
