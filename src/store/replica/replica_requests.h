#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "admission/requester.h"
#include "base/diagnostics/request_trace.h"
#include "base/ids.h"
#include "base/interruptible.h"
#include "base/task.h"
#include "store/admin/member_change.h"
#include "store/admin/merge.h"
#include "store/admin/split.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"
#include "store/region/region_error.h"
#include "store/replica/admission.h"

namespace rutile::store {

// A command that is to be proposed to a region's log.
struct WriteRequest {
  std::string payload = {};  // Encoded for the group's state machine.
  // The client's view of the region. A field that is zero or absent is not checked.
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  Term term = {};
  admission::Level priority = admission::Level::kMedium;
  WriteDone done = {};
  // Runs at most once, before `done`, if the leader steps down with the write undecided. See
  // Store::Write().
  Task on_step_down = {};
  std::shared_ptr<RequestTrace> trace = {};
  std::weak_ptr<Interruptible> call = {};  // See RequestContext.
  Instant arrival = Instant::max();
  AdmissionPermit admitted = {};  // Set by the replica.
};

// A request to confirm a linearizable read through ReadIndex. `done` runs once the state machine
// holds every write that was acknowledged, or exposed by another replica, before the request. It
// runs on the replica's executor, so it should only post a task.
//
// The confirmation is valid for any engine snapshot that is taken while
// Replica::lease_state().generation is the same as it was in `done`.
struct ReadRequest {
  // `admission_response` is the reply to `admission_request`, if there was one. The leader's store
  // produced it no later than the leader chose the read index.
  using Done =
      UniqueFunction<void(std::optional<RegionError> error, std::string admission_response)>;

  // The client's view of the region, as in WriteRequest.
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  bool from_follower = false;  // If set, a follower may serve the read.
  admission::Level priority = admission::Level::kMedium;
  std::string admission_request = {};  // For the leader's ReadAdmission. It may be empty.
  Done done = {};
  std::string admission_response = {};  // Set by the replica.
  AdmissionPermit admitted = {};        // Set by the replica.

  void Reject(RegionError error) { done(std::move(error), {}); }
};

// Client requests that a replica has admitted but not yet given to the Raft core.
struct RequestBatch {
  std::vector<WriteRequest> writes = {};
  std::vector<ReadRequest> reads = {};

  std::size_t size() const { return writes.size() + reads.size(); }
  void Fail(const RegionError& error) {
    for (WriteRequest& write : writes) write.done(error);
    for (ReadRequest& read : reads) read.Reject(error);
  }
};

// A request to split a region at `keys`, which are encoded like region boundaries. The `ids` unused
// ids from `first_id` on are available for the children and their peers. `done` runs on an executor
// of the store, once the leader has applied the split.
struct SplitRequest {
  std::vector<std::string> keys = {};
  std::uint64_t first_id = 0;
  std::uint64_t ids = 0;
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  SplitDone done = {};
};

// A request for a membership change. `epoch` and `peer` are checked as in WriteRequest. `done` runs
// on an executor of the replica, so it should only post a task.
struct ChangeRequest {
  std::vector<MemberStep> steps = {};
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  ChangeDone done = {};
};

// A request for one step of a merge. Apply checks the command's epoch. `done` runs on an executor
// of the replica, so it should only post a task.
struct MergeRequest {
  MergeCommand command = {};
  WriteDone done = {};
};

// Everything that can be proposed to a region's log.
using AdminRequest = std::variant<SplitRequest, MergeRequest, ChangeRequest>;
using ProposeRequest = std::variant<WriteRequest, AdminRequest>;

}  // namespace rutile::store
