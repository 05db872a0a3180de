#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/diagnostics/request_trace.h"
#include "base/ids.h"
#include "base/log_slice.h"
#include "base/mutex.h"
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
  Admitted admitted = {};
  Instant since = {};
  Task on_office_lost = {};  // See Store::Write().
  std::shared_ptr<RequestTrace> trace = {};
};

// A region's data at the moment when a certain entry is applied and no later one.
struct AppliedView {
  std::unique_ptr<const engine::Snapshot> snapshot = {};
  std::vector<DataRange> ranges = {};
  Index installed = {};  // See ApplyQueue::installed().
};

// A request for the AppliedView at an index.
struct ViewRequest {
  UniqueFunction<void(AppliedView view)> done = {};  // Null if there is no request.
  Index at = {};
};

// One item for the apply executor: entries, a snapshot to install, a request for a view, or a stop.
struct ApplyWork {
  LogSlice slice = {};
  std::vector<Proposal> proposals = {};
  std::optional<LogId> install = {};
  bool merges = false;  // The slice is a single entry, which is a merge step.
  UniqueFunction<void(const Region& region)> stopped = {};
  ViewRequest view = {};
  Instant since = {};
};

// The work that waits for a region's ApplyQueue, and whether a turn is scheduled to do it.
//
// Work leaves in the order in which it came, as much as possible per turn. A snapshot install and a
// merge step each get a turn of their own, because the queue may have to pause before them. An
// install also blocks everything behind it until it is allowed.
//
// A method that returns true has marked a turn as scheduled, and its caller must post that turn.
// The turn then begins with Take() or BeginTurn(). So at most one turn is pending.
//
// Thread-safe.
class ApplyBacklog {
 public:
  [[nodiscard]] bool Push(ApplyWork&& work);
  // Allows one more install to begin.
  [[nodiscard]] bool AllowInstall();
  [[nodiscard]] bool RequestTurn();
  // Requests a turn only if Take() would return something.
  [[nodiscard]] bool RequestTurnIfReady();

  // Begins a turn and returns its work, which may be none.
  std::vector<ApplyWork> Take();
  // Begins a turn that continues earlier work.
  void BeginTurn();

 private:
  Mutex mutex_;
  std::vector<ApplyWork> waiting_ GUARDED_BY(mutex_);
  bool is_scheduled_ GUARDED_BY(mutex_) = false;
  std::uint64_t installs_allowed_ GUARDED_BY(mutex_) = 0;  // It excludes those that have begun.
};

}  // namespace rutile::store
