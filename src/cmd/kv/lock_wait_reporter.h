#pragma once

#include <atomic>
#include <set>
#include <string>
#include <tuple>

#include "client/txn_client.h"
#include "env/posix/posix_clock.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {

// Reports on stderr which transaction's lock a command is waiting for. Each lock is reported once
// per command, and only after a noticeable wait.
//
// Restart() may run concurrently with OnWait(), but all OnWait() calls must come from one thread.
class LockWaitReporter {
 public:
  // `timeout` is the total time that a command may wait.
  LockWaitReporter(TextFormat format, Duration timeout)
      : format_(format), timeout_(timeout), started_at_(clock_.Now()) {}

  // Marks the start of the next command.
  void Restart() { started_at_ = clock_.Now(); }
  // The callback for TxnClientOptions::on_wait.
  void OnWait(const client::BlockingLock& lock);

 private:
  const posix::PosixClock clock_;
  const TextFormat format_;
  const Duration timeout_;
  std::atomic<Instant> started_at_;
  // The waits reported so far, as (start time of the command, key, start_ts of the lock's holder).
  std::set<std::tuple<Instant, std::string, client::Timestamp>> reported_ = {};
};

}  // namespace rutile::cmd
