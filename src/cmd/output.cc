#include <fcntl.h>
#include <stdio_ext.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <string>

#include "cmd/commands.h"

namespace rutile::cmd {

void ReserveStandardStreams() {
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (::fcntl(stream, F_GETFD) >= 0) continue;
    // open() returns the lowest free descriptor, which is `stream`. It is opened in the opposite
    // direction, so that using it fails with EBADF, as on a closed descriptor.
    ::open("/dev/null", stream == STDIN_FILENO ? O_WRONLY : O_RDONLY);
  }
}

bool IsOutputTerminal() { return ::isatty(STDOUT_FILENO) != 0; }

void PrintLine(std::string_view line) {
  std::fwrite(line.data(), 1, line.size(), stdout);
  std::fputc('\n', stdout);
}

Status CheckOutput() {
  if (std::ferror(stdout) == 0) return {};
  const std::string why = errno == 0 || errno == EBADF ? "it is closed" : std::strerror(errno);
  std::clearerr(stdout);
  ::__fpurge(stdout);
  return Status(Code::kFailedPrecondition, "the output cannot be written: " + why);
}

Status FlushOutput() {
  if (std::ferror(stdout) == 0) errno = 0;
  std::fflush(stdout);
  return CheckOutput();
}

}  // namespace rutile::cmd
