#pragma once

#include <map>

#include "base/ids.h"
#include "base/time.h"
#include "base/token_bucket.h"
#include "placement/cluster/move.h"
#include "schedule/balance/cluster_info.h"

namespace rutile::schedule {

// Enforces PD's store limits with two token buckets per store, for added and removed replicas.
//
// The buckets are not replicated. Each starts with one token, so a new placement leader may start
// one move early.
//
// Not thread-safe: owned by Balancer and used on its executor.
class StoreLimiter {
 public:
  // Refills the buckets at the rates in `cluster`, and sets the quotas of the stores in its view.
  void GrantQuotas(Instant now, ClusterInfo* cluster);
  void Charge(const placement::Move& move);
  // Returns whether some bucket is empty, so that a later plan may find more work.
  bool IsExhausted() const;

 private:
  using Buckets = std::map<StoreId, TokenBucket>;  // Only limited stores have an entry.

  Buckets additions_;
  Buckets removals_;
};

}  // namespace rutile::schedule
