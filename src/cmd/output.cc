#include <fcntl.h>
#include <fmt/core.h>
#include <stdio_ext.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>
#include <string>

#include "base/json.h"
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

void PrintNow(std::string_view line) {
  PrintLine(line);
  std::fflush(stdout);
}

void PrintNote(std::string line) {
  line += '\n';
  std::fwrite(line.data(), 1, line.size(), stderr);
}

void PrintError(std::string_view message) { PrintNote("error: " + std::string(message)); }

void PrintWarning(std::string_view message) { PrintNote("warning: " + std::string(message)); }

int Fail(const Status& status) {
  PrintError(status.message());
  switch (status.code()) {
    case Code::kInvalidArgument: return kExitUsage;
    case Code::kUnavailable:
    case Code::kDeadlineExceeded: return kExitUnreachable;
    case Code::kCorruption:
    case Code::kIoError: return kExitDataFailed;
    default: return kExitFailed;
  }
}

Status PrintDryRun(const std::string& effect, bool as_json) {
  PrintLine(as_json ? DumpJson(nlohmann::json{{"dry_run", true}, {"effect", effect}})
                    : "dry run: would " + effect);
  return FlushOutput();
}

std::string FormatRoundedSize(std::uint64_t bytes) {
  constexpr std::array kUnits = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
  auto amount = static_cast<double>(bytes);
  std::size_t unit = 0;
  while (amount >= 1024 && unit + 1 < kUnits.size()) {
    amount /= 1024;
    ++unit;
  }
  return fmt::format("{:.{}f} {}", amount, amount < 10 && unit > 0 ? 1 : 0, kUnits[unit]);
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
