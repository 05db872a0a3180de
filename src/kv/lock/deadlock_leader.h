#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "kv/lock/deadlock_report.h"
#include "txn/deadlock_detector.h"

namespace rutile::kv {

// The cluster-wide deadlock detector, which finds cycles of lock waits that span stores. It is
// active on the store that leads a designated Raft group, normally the placement group, and builds
// its wait-for graph from the reports of all stores.
//
// Its state is valid for one term. After a change of leader, stores resend all their waits.
//
// Thread-safe.
class DeadlockDetectorLeader {
 public:
  struct Options {
    std::size_t max_waits = 100'000;
    // The waits of a store are dropped when it has not reported for this long.
    Duration timeout = Seconds(3);
  };

  explicit DeadlockDetectorLeader(Options options)
      : options_(options), detector_(options.max_waits) {}

  // Applies a store's report, and returns the waits of that store that would close a cycle. `term`
  // is the current term of the designated group.
  std::vector<DeadlockVerdict> OnReport(StoreId from, const DeadlockReport& report, Term term,
                                        Instant now);

 private:
  struct Reporter {
    std::uint64_t number = 0;  // The number of its last accepted report.
    Instant reported_at = {};
  };

  // Returns whether the report is in sequence, and if so records its number.
  bool Accept(StoreId from, const DeadlockReport& report, Instant now) REQUIRES(mutex_);
  void ExpireReporters(Instant now) REQUIRES(mutex_);

  const Options options_;
  Mutex mutex_;
  Term term_ GUARDED_BY(mutex_);
  txn::DeadlockDetector detector_ GUARDED_BY(mutex_);
  std::map<StoreId, Reporter> reporters_ GUARDED_BY(mutex_);
};

}  // namespace rutile::kv
