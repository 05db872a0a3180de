#pragma once

#include <cstdint>
#include <functional>

#include "job/blocking_watch.h"
#include "job/cluster.h"

namespace rutile::copy {

// Returns a timestamp up to which the source has applied everything, or zero for raw keys without
// history. A new timestamp would not do, because a raw write or an import with an earlier one may
// still be under way, and neither the copy nor the feed would see it. `watch` starts at the current
// time. An error from `check` ends the wait.
Result<std::uint64_t> AwaitFirstTimestamp(job::Cluster& source, job::BlockingWatch& watch,
                                          const std::function<Status()>& check);

}  // namespace rutile::copy
