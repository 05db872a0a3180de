#pragma once

#include <atomic>
#include <set>
#include <string>
#include <tuple>

#include "client/txn_client.h"
#include "cmd/text.h"
#include "env/posix/posix_clock.h"

namespace rutile::cmd {

// Says on standard error whose locks a command waits for, each once, if it takes long enough for a
// person to wonder.
class LockWaits {
 public:
  // `timeout`: how long a command may wait in all.
  LockWaits(TextFormat format, Duration timeout)
      : format_(format), timeout_(timeout), began_(clock_.Now()) {}

  // Another command begins.
  void Restart() { began_ = clock_.Now(); }
  // See TxnClientOptions::on_wait. On one thread.
  void OnWait(const client::LockInTheWay& lock);

 private:
  const posix::PosixClock clock_;
  const TextFormat format_;
  const Duration timeout_;
  std::atomic<Instant> began_;
  // When the command began, the key, and the start of the transaction that has it.
  std::set<std::tuple<Instant, std::string, client::Timestamp>> told_ = {};
};

}  // namespace rutile::cmd
