#include "cmd/kv/lock_wait_reporter.h"

#include <algorithm>
#include <cstdio>

namespace rutile::cmd {

void LockWaits::OnWait(const client::LockInTheWay& lock) {
  constexpr Duration kShort = Milliseconds(300);
  const Instant began = began_.load();
  const Duration waited = clock_.Now() - began;
  if (waited < kShort || !told_.emplace(began, lock.key, lock.start).second) return;
  char rest[200];
  std::snprintf(rest, sizeof rest,
                ", begun %.1f s ago, has locked it until it ends, or for %.1f s if its client is "
                "silent; this command gives up in %.1f s\n",
                ToSeconds(lock.age), ToSeconds(lock.left),
                ToSeconds(std::max(timeout_ - waited, Duration())));
  // The key may have any bytes.
  const std::string line = "waiting for key " + FormatBytes(format_, lock.key) + ": transaction " +
                           ToString(lock.start) + rest;
  std::fwrite(line.data(), 1, line.size(), stderr);
}

}  // namespace rutile::cmd
