#include "cmd/kv/lock_wait_reporter.h"

#include <algorithm>
#include <cstdio>

namespace rutile::cmd {

void LockWaitReporter::OnWait(const client::BlockingLock& lock) {
  constexpr Duration kMinReportedWait = Milliseconds(300);
  const Instant started_at = started_at_.load();
  const Duration waited = clock_.Now() - started_at;
  if (waited < kMinReportedWait || !reported_.emplace(started_at, lock.key, lock.start).second)
    return;
  char rest[200];
  std::snprintf(rest, sizeof rest,
                ", started %.1f s ago, holds the lock until it ends, or for %.1f s if its client "
                "stops responding; this command gives up in %.1f s\n",
                ToSeconds(lock.age), ToSeconds(lock.left),
                ToSeconds(std::max(timeout_ - waited, Duration())));
  // The key may contain NUL bytes, so it cannot go through printf.
  const std::string line = "waiting for key " + FormatBytes(format_, lock.key) + ": transaction " +
                           ToString(lock.start) + rest;
  std::fwrite(line.data(), 1, line.size(), stderr);
}

}  // namespace rutile::cmd
