#include <fcntl.h>
#include <fmt/core.h>
#include <stdio_ext.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <nlohmann/json.hpp>
#include <string>

#include "base/json.h"
#include "base/printable.h"
#include "cmd/commands.h"

namespace rutile::cmd {
namespace {

// Escapes the control characters other than line feeds and tabs.
std::string ForTerminal(std::string_view text) {
  std::string shown;
  while (!text.empty()) {
    const std::string_view part = text.substr(0, text.find_first_of("\n\t"));
    shown.append(Printable(part, std::string::npos)).append(text.substr(part.size(), 1));
    text.remove_prefix(std::min(text.size(), part.size() + 1));
  }
  return shown;
}

}  // namespace

void ReserveStandardStreams() {
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) {
    if (::fcntl(stream, F_GETFD) >= 0) continue;
    // open() returns the lowest free descriptor, which is `stream`. It is opened in the opposite
    // direction, so that using it fails with EBADF, as on a closed descriptor.
    ::open("/dev/null", stream == STDIN_FILENO ? O_WRONLY : O_RDONLY);
  }
}

bool IsOutputTerminal() {
  static const bool is_terminal = ::isatty(STDOUT_FILENO) != 0;
  return is_terminal;
}

void PrintText(std::string_view text) {
  const std::string shown = IsOutputTerminal() ? ForTerminal(text) : std::string();
  if (!shown.empty()) text = shown;
  std::fwrite(text.data(), 1, text.size(), stdout);
}

void PrintLine(std::string_view line) {
  PrintText(line);
  std::fputc('\n', stdout);
}

void PrintNow(std::string_view line) {
  PrintLine(line);
  std::fflush(stdout);
}

std::function<void(const std::string&)> ProgressPrinter(bool as_json) {
  return [as_json](const std::string& line) { as_json ? PrintNote(line) : PrintNow(line); };
}

void PrintNote(std::string line) {
  if (::isatty(STDERR_FILENO) != 0) line = ForTerminal(line);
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
