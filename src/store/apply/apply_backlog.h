#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/diagnostics/request_trace.h"
#include "base/ids.h"
#include "base/interruptible.h"
#include "base/log_slice.h"
#include "base/small_mutex.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"
#include "store/replica/admission.h"

namespace rutile::store {

// A client request that waits for the entry `id` to be applied.
struct Proposal {
  LogId id = {};
  WriteDone done = {};
  AdmissionPermit admitted = {};  // Held until the request completes.
  Instant proposed_at = {};
  Task on_step_down = {};  // See Store::Write().
  std::shared_ptr<RequestTrace> trace = {};
  std::weak_ptr<Interruptible> call = {};  // See RequestContext.
};

// A region's data at the point where a given entry is applied and no later one is.
struct AppliedView {
  std::unique_ptr<const engine::Snapshot> snapshot = {};
  std::vector<DataRange> ranges = {};
  Index installed = {};  // See ApplyQueue::installed().
  Index applied = {};
};

// A request for the AppliedView at an index.
struct ViewRequest {
  UniqueFunction<void(AppliedView view)> done = {};  // Null if there is no request.
  Index at = {};
};

// One item for the apply executor: entries, a snapshot to install, a request for a view, the
// loading of the state machine, or a stop.
struct ApplyWork {
  LogSlice slice = {};
  std::vector<Proposal> proposals = {};  // The requests that wait for entries of `slice`, in order.
  std::optional<LogId> install = {};     // The snapshot to install.
  bool is_merge = false;                 // The slice is a single entry, which is a merge step.
  bool loads_machine = false;            // See ApplyQueue::PushLoad().
  UniqueFunction<void(const Region& region)> on_stopped = {};  // See ApplyQueue::PushStop().
  ViewRequest view = {};
  Instant enqueued_at = {};
};

// Holds the pending work of a region's ApplyQueue, and tracks whether an apply task is scheduled.
//
// Work is taken in FIFO order, as much as possible per task. A snapshot install and a merge step
// each get a task of their own, because the queue may have to pause before them. An install also
// blocks everything behind it until it is allowed.
//
// Entries that nobody waits for may be delayed, so that one task applies many of them. The delay
// ends with a timer, when too many have accumulated, or when a task runs for any other reason.
//
// A method that returns true has marked a task as scheduled, and its caller must post that task.
// The task then begins with Take() or BeginTask(). So at most one task is pending.
//
// Thread-safe.
class ApplyBacklog {
 public:
  // What the caller of PushDelayed() must do.
  enum class Action : std::uint8_t {
    kNone,
    kStartTimer,  // Call OnTimer() after the delay.
    kSchedule,    // Post a task.
  };
  // The limits of delayed work. They keep a task short, and keep a follower within the apply lag
  // that a leader transfer tolerates.
  static constexpr std::size_t kMaxDelayedEntries = 32;
  static constexpr std::size_t kMaxDelayedBytes = std::size_t{64} << 10;

  [[nodiscard]] bool Push(ApplyWork&& work);
  [[nodiscard]] Action PushDelayed(ApplyWork&& work);
  [[nodiscard]] bool OnTimer();
  // Allows one more install to begin.
  [[nodiscard]] bool AllowInstall();
  // Adds an install that is already allowed, without asking for a task.
  void PushAllowedInstall(ApplyWork&& work);
  [[nodiscard]] bool TrySchedule();
  // Schedules a task only if Take() would return work.
  [[nodiscard]] bool TryScheduleIfReady();

  // Begins a task and returns its work, which may be empty.
  std::vector<ApplyWork> Take();
  // Begins a task that continues earlier work.
  void BeginTask();

 private:
  SmallMutex mutex_;
  std::vector<ApplyWork> waiting_ GUARDED_BY(mutex_);
  // These count the work that PushDelayed() has added since the last Take().
  std::size_t delayed_entries_ GUARDED_BY(mutex_) = 0;
  std::size_t delayed_bytes_ GUARDED_BY(mutex_) = 0;
  bool is_scheduled_ GUARDED_BY(mutex_) = false;
  bool has_timer_ GUARDED_BY(mutex_) = false;
  // The number of installs that are allowed and have not begun.
  std::uint32_t installs_allowed_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::store
