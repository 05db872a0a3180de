#include "cmd/kv/lock_wait_reporter.h"

#include <fmt/core.h>

#include <algorithm>

#include "cmd/commands.h"

namespace rutile::cmd {

void LockWaitReporter::OnWait(const client::BlockingLock& lock) {
  constexpr Duration kMinReportedWait = Milliseconds(300);
  const Instant started_at = started_at_.load();
  const Duration waited = clock_.Now() - started_at;
  if (waited < kMinReportedWait || !reported_.emplace(started_at, lock.key, lock.start).second)
    return;
  PrintNote(fmt::format(
      "waiting for key {}: transaction {}, started {:.1f} s ago, holds the lock until it ends, or "
      "for {:.1f} s if its client stops responding; this command gives up in {:.1f} s",
      FormatColumn(format_, lock.key), ToString(lock.start), ToSeconds(lock.age),
      ToSeconds(lock.left), ToSeconds(std::max(timeout_ - waited, Duration()))));
}

}  // namespace rutile::cmd
