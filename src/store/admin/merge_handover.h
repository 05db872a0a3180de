#pragma once

#include <cstdint>
#include <map>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/task.h"
#include "env/env.h"
#include "store/admin/merge.h"

namespace rutile::store {

class ReplicaRegistry;

// Passes the key range of a merge source to its target on this store.
//
// The two replicas may run on different executors. The target pauses its apply queue, and calls
// Begin(). What follows depends on how it has learned of the merge:
//
//   from its log     The source is asked to stop and to leave its data in the engine. It reports
//                    that with OnSourceStopped(), and the registry moves the range in one step.
//   from a snapshot  The snapshot has all the data, so the source is destroyed. The target waits
//                    until no other region owns any of its keys.
//
// Either way, apply resumes when `done` runs. See docs/internals/merge.md.
//
// Thread-safe. The store's registry owns it, and calls it with the registry's mutex held. So it
// never calls the registry while it holds its own mutex.
class MergeHandover {
 public:
  using Done = UniqueFunction<void(RangeTransfer)>;

  // `registry` outlives the handover's tasks.
  explicit MergeHandover(ReplicaRegistry& registry) : registry_(registry) {}

  // `executor` is the target's, and `done` runs on it unless the store stops first.
  // REQUIRES: The call is on `executor`, and the target has no other handover in progress.
  void Begin(RangeExpansion expansion, Executor& executor, Done done);
  // Reports that the source of `target` has nothing in flight any more, or cannot hand over its
  // data.
  void OnSourceStopped(RegionId target, RangeTransfer result);
  // Reports that keys may have become free, or that a replica was replaced.
  void OnRegistryChanged();

 private:
  enum class State : std::uint8_t {
    kStoppingSource,  // It waits for OnSourceStopped().
    kAwaitingKeys,    // It waits for OnRegistryChanged().
    kClaimPosted,     // Like kAwaitingKeys, but a call of Claim() is already scheduled.
  };
  struct Handover {
    RangeExpansion expansion = {};
    Executor* executor = nullptr;
    Done done = {};
    State state = State::kStoppingSource;
  };

  // These two run on the target's executor.
  void Claim(RegionId target);
  void Finish(RegionId target, RangeTransfer result);

  ReplicaRegistry& registry_;
  Mutex mutex_;
  std::map<RegionId, Handover> by_target_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
