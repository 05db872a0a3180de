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
// A store may be replaced when it has been silent for some seconds and every region in which it
// votes has a live majority without it.
//
// Thread-safe.
class ReplacementGuard {
 public:
  // `node` outlives the guard.
  explicit ReplacementGuard(node::Node& node) : node_(node) {}

  // Returns kUnavailable if the joining node should ask again, and kFailedPrecondition if only the
  // old disk or `rutile recover` can help. The message says what to do.
  Status Check(const std::vector<placement::StoreStatus>& replaced);

 private:
  // A store that this process has never heard from may be about to start. Its silence counts from
  // the first time that it was asked about.
  Duration SilenceOf(const placement::StoreStatus& store);

  node::Node& node_;
  Mutex mutex_;
  std::map<StoreId, Instant> first_asked_ GUARDED_BY(mutex_);
};

}  // namespace rutile::rpc
