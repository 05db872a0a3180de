#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "placement/etcd/commands.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

// Tracks the deadlines of etcd leases on the leader of one term.
//
// A new leader does not know the deadlines of its predecessor, so it gives every lease its full TTL
// again. A lease therefore never expires early.
//
// Not thread-safe. The owner passes `now` from a monotonic clock.
class LeaseClock {
 public:
  // Drops all deadlines if `term` is higher than the current one. Returns false if it is lower.
  bool BeginTerm(Term term);

  // Restarts the lease's TTL at `now`. Returns false if the lease is already being revoked.
  bool Renew(const Lease& lease, Instant now);
  // Returns the remaining time, which is zero if the lease has expired or is being revoked.
  Duration Remaining(const Lease& lease, Instant now);

  // Returns up to `limit` expired leases of `etcd` and marks them as being revoked, so that they
  // cannot be renewed. It also starts the TTL of leases that it has not seen before.
  std::vector<RevokeLeases::LeaseRef> TakeExpired(const EtcdStore& etcd, Instant now,
                                                  std::size_t limit);
  // Clears these marks after the revocation has failed.
  void OnRevokeFailed();

 private:
  struct Entry {
    std::uint64_t granted_at = 0;  // Distinguishes leases that reuse an id.
    Instant deadline = {};
    bool is_revoking = false;
  };
  Entry& FindOrStart(const Lease& lease, Instant now);

  Term term_ = {};
  std::map<std::int64_t, Entry> entries_ = {};
};

}  // namespace rutile::placement
