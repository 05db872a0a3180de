#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::store {

// Keeps leader leases safe while nodes have different election timeouts.
//
// A lease relies on followers refusing votes for longer than it lasts. A follower with a shorter
// timeout than the leader's makes a shorter promise. So for one election timeout after hearing from
// such a peer, this transport decorator marks every incoming heartbeat reply as giving no lease.
// Reads then use ReadIndex, for which the replies still count. docs/internals/leases.md has the
// argument.
//
// Thread-safe.
class LeaseGuard final : public Transport {
 public:
  // `election_timeout` is this store's. The other arguments outlive the guard, and `inner` delivers
  // no message after the guard is destroyed.
  LeaseGuard(Transport& inner, Duration election_timeout, const Clock& clock, Logger& logger)
      : inner_(inner), election_timeout_(election_timeout), clock_(clock), logger_(logger) {}

  // Records the election timeout of a peer. The inner transport calls this before it delivers each
  // batch of that peer's messages, on the same thread.
  void ObservePeer(StoreId peer, Duration election_timeout);
  // Returns a warning for each peer that has recently announced a shorter timeout.
  std::vector<std::string> Warnings() const;

  void Start(Receiver receiver) override;
  void Send(StoreId to, std::string message) override;
  void SendBulk(StoreId to, std::string message) override;
  Duration BulkTransferTime(StoreId to) const override { return inner_.BulkTransferTime(to); }

 private:
  // Peers report once a second, so a warning lasts as long as its cause.
  static constexpr Duration kWarningLifetime = Seconds(5);
  static constexpr std::size_t kMaxWarnings = 64;

  struct ShortPeer {
    Duration election_timeout = {};
    Instant heard_at = {};
  };

  bool AreLeasesSuspended() const;
  std::string Describe(StoreId peer, Duration election_timeout) const;

  Transport& inner_;
  const Duration election_timeout_;
  const Clock& clock_;
  Logger& logger_;

  // It only grows, and is written under `mutex_`. Instant::min() means that it was never set.
  std::atomic<Instant> suspended_until_ = Instant::min();
  mutable Mutex mutex_;
  std::map<StoreId, ShortPeer> short_peers_ GUARDED_BY(mutex_);  // Used only for warnings.
};

}  // namespace rutile::store
