#pragma once

#include <map>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/time.h"
#include "node/node.h"

namespace rutile::rpc {

// Decides whether a joining node may replace existing stores; see placement/cluster/replacement.h.
//
// A store may be replaced when it has sent no heartbeat for several seconds and every region in
// which it votes has a live majority without it.
//
// Thread-safe.
class ReplacementGuard {
 public:
  // `node` outlives the guard.
  explicit ReplacementGuard(node::Node& node) : node_(node) {}

  // Returns kUnavailable if the joining node should retry, and kFailedPrecondition if only the old
  // disk or `rutile recover` can help. The message says what to do.
  Status Check(const std::vector<placement::StoreStatus>& replaced);

 private:
  // Returns the age of the store's last heartbeat. A store that this process has never heard from
  // may be about to start, so its age counts from the first time that it was checked.
  Duration TimeSinceHeartbeat(const placement::StoreStatus& store);

  node::Node& node_;
  Mutex mutex_;
  std::map<StoreId, Instant> first_checked_ GUARDED_BY(mutex_);
};

}  // namespace rutile::rpc
