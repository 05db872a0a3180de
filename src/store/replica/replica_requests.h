#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/diagnostics/request_trace.h"
#include "base/ids.h"
#include "base/task.h"
#include "store/admin/member_change.h"
#include "store/admin/split.h"
#include "store/apply/state_machine.h"
#include "store/priority.h"
#include "store/region/region.h"
#include "store/region/region_error.h"
#include "store/replica/admission.h"

namespace rutile::store {

// A command on its way into the log.
struct WriteRequest {
  std::string payload = {};  // Encoded for the group's state machine.
  // What the client believed; zero or absent parts are not compared.
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  Term term = {};
  Priority priority = Priority::kNormal;
  WriteDone done = {};
  // Once, before `done`: see Store::Write().
  Task on_office_lost = {};
  std::shared_ptr<RequestTrace> trace = {};
  Admitted admitted = {};  // By the replica.
};

// Where the moment of a linearizable read lies: `done` runs once the state machine holds every
// write that was acknowledged, or shown by another replica, before the question. Runs on the
// replica's executor: it should only post. What it finds holds for an engine snapshot that is taken
// while gate().generation is the same as in `done`.
struct ReadRequest {
  // `answer`: to `question`, if there was one, by the store of the leader that named the moment,
  // at that moment or before.
  using Done = UniqueFunction<void(std::optional<RegionError> error, std::string answer)>;

  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  bool from_follower = false;  // A follower may ask the leader on the reader's behalf.
  Priority priority = Priority::kNormal;
  std::string question = {};  // For the ReadAdmission of the leader's store; or empty.
  Done done = {};
  std::string answer = {};  // Once the replica has it.
  Admitted admitted = {};   // By the replica.

  void Refuse(RegionError error) { done(std::move(error), {}); }
};

// Client requests that a replica has admitted but not yet given to the Raft core.
struct RequestBatch {
  std::vector<WriteRequest> writes = {};
  std::vector<ReadRequest> reads = {};

  std::size_t size() const { return writes.size() + reads.size(); }
  void Fail(const RegionError& error) {
    for (WriteRequest& write : writes) write.done(error);
    for (ReadRequest& read : reads) read.Refuse(error);
  }
};

// Cuts the region at `keys`, in the form that borders have. The parts get ids from `first_id` on,
// of which there are `ids`, all new. `done` runs on an executor of the store, once the parts are
// applied on the leader.
struct SplitRequest {
  std::vector<std::string> keys = {};
  std::uint64_t first_id = 0;
  std::uint64_t ids = 0;
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  SplitDone done = {};
};

// A change of the group's members. The parts that say what the client believed are as in
// WriteRequest. `done` runs on an executor of the replica: it should only post.
struct ChangeRequest {
  std::vector<MemberStep> steps = {};
  std::optional<RegionEpoch> epoch = {};
  PeerId peer = {};
  ChangeDone done = {};
};

}  // namespace rutile::store
