#include "server/bootstrap/election_timeout_file.h"

#include <fmt/core.h>

#include <charconv>
#include <cstdint>
#include <string>

namespace rutile::server {
namespace {

constexpr char kElectionTimeoutFile[] = "ELECTION_TIMEOUT";
constexpr std::int64_t kDefaultElectionTimeoutMs = 1000;
constexpr std::int64_t kMaxElectionTimeoutMs = 60'000;

Duration LoadElectionTimeout(FileSystem& files) {
  if (!files.Exists(kElectionTimeoutFile)) return Milliseconds(kDefaultElectionTimeoutMs);
  const Result<std::string> text = files.ReadAll(kElectionTimeoutFile);
  std::int64_t millis = 0;
  if (text.ok()) {
    std::from_chars(text.value().data(), text.value().data() + text.value().size(), millis);
  }
  return Milliseconds(millis > 0 && millis <= kMaxElectionTimeoutMs ? millis
                                                                    : kMaxElectionTimeoutMs);
}

}  // namespace

Status AwaitEarlierLeases(FileSystem& files, Duration timeout, const Clock& clock, Logger& logger,
                          const std::function<bool(Duration)>& pause) {
  constexpr Duration kStep = Milliseconds(50);
  const Duration wait = LoadElectionTimeout(files) - timeout;
  if (wait <= Duration()) return {};
  RUTILE_LOG(logger, kInfo, "election-timeout-ms was lowered; waiting for earlier leases to expire",
             {"wait_ms", std::to_string(ToMilliseconds(wait))});
  for (const Instant end = clock.Now() + wait; clock.Now() < end;) {
    if (!pause(kStep)) {
      return Status(Code::kUnavailable, "the node was stopped before it had started");
    }
  }
  return {};
}

Status SaveElectionTimeout(FileSystem& files, Duration timeout) {
  if (LoadElectionTimeout(files) == timeout) return {};
  return WriteFileAtomically(files, ".", kElectionTimeoutFile,
                             fmt::format("{}\n", ToMilliseconds(timeout)));
}

}  // namespace rutile::server
