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

// When leases end, as the leader of one term counts. What earlier leaders had counted is not known,
// so every lease has its whole time again when a term begins: none ends before its time.
//
// A pure value: `now` is the owner's, from a clock that cannot jump.
class LeaseClock {
 public:
  // Forgets all where `term` is later than the last one. False: it is earlier.
  bool Begin(Term term);

  // The lease has its whole time from `now` on. False: it is too late, its end is on its way.
  bool Renew(const Lease& lease, Instant now);
  // Zero when its time is over, or its end is on its way.
  Duration Left(const Lease& lease, Instant now);

  // Leases of `values` whose time is over, `most` at once. They cannot be renewed any more, unless
  // EndFailed() follows. The time of those that are new here begins.
  std::vector<EndLeases::One> TakeEnded(const Values& values, Instant now, std::size_t most);
  void EndFailed();

 private:
  struct Entry {
    std::uint64_t granted_at = 0;
    Instant until = {};
    bool ending = false;
  };
  Entry& Find(const Lease& lease, Instant now);

  Term term_ = {};
  std::map<std::int64_t, Entry> entries_ = {};
};

}  // namespace rutile::placement
