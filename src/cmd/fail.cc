#include <cstdio>
#include <string>

#include "cmd/commands.h"

namespace rutile::cmd {

void PrintError(std::string_view message) {
  const std::string line = "error: " + std::string(message) + "\n";
  std::fwrite(line.data(), 1, line.size(), stderr);
}

void PrintWarning(std::string_view message) {
  const std::string line = "warning: " + std::string(message) + "\n";
  std::fwrite(line.data(), 1, line.size(), stderr);
}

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

}  // namespace rutile::cmd
