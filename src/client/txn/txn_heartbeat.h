#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>

#include "base/time.h"
#include "client/txn/txn_core.h"
#include "client/txn_error.h"

namespace rutile::client {

// Keeps the locks of one transaction alive by extending the TTL of its primary lock with
// TxnHeartBeat requests, every half TTL. It runs until Stop(), until it is destroyed, or until the
// transaction reaches `max_life`.
//
// Internal to this module. Not thread-safe: used on the executor.
class TxnHeartbeat : public std::enable_shared_from_this<TxnHeartbeat> {
 public:
  // `began` is the local time at which `start_ts` was requested. `ttl` is how long a lock stays
  // valid without a heartbeat.
  TxnHeartbeat(std::shared_ptr<TxnCore> core, Timestamp start_ts, Instant began, Duration ttl)
      : core_(std::move(core)), start_ts_(start_ts), began_(began), ttl_(ttl) {}

  // Returns the TTL to put into a request so that its locks stay valid for `ttl` from now. A lock's
  // TTL counts from start_ts, so this includes the transaction's age.
  std::uint64_t TtlMillis() const;
  // Raises the TTL, starting with the next heartbeat.
  void ExtendTtl(Duration ttl) { ttl_ = std::max(ttl_, ttl); }
  // Starts the timer. Call it before requesting locks. Idempotent.
  void Start();
  // Records that the primary key is locked. No heartbeat is sent before that.
  void OnPrimaryLocked(const std::string& primary) { primary_ = primary; }
  void Stop() { is_stopped_ = true; }

 private:
  void ScheduleNext();
  void Send();

  const std::shared_ptr<TxnCore> core_;
  const Timestamp start_ts_;
  const Instant began_;
  Duration ttl_;
  std::string primary_ = {};  // Empty until the primary key is locked.
  bool is_started_ = false;
  bool is_stopped_ = false;
};

}  // namespace rutile::client
