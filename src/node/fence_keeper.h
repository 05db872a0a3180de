#pragma once

#include <cstdint>
#include <string>

#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "env/env.h"
#include "kv/fence/write_fences.h"
#include "placement/placement.h"

namespace rutile::node {

// Keeps the write fences of a node equal to placement's.
//
// A node's copy of placement's state can be old: after a restart, until the log has been applied
// again, and after it was cut off. So the keeper saves the revision of the fences in the file
// FENCES, and hears those of other nodes in their heartbeats. While it knows of a newer revision
// than it has applied, the node's writes wait.
//
// Thread-safe.
class FenceKeeper {
 public:
  static constexpr char kFile[] = "FENCES";

  // The references outlive the object. It reads the file.
  FenceKeeper(FileSystem& files, const Clock& clock, Executor& timers);

  const kv::WriteFences& enforced() const { return enforced_; }

  // Placement's apply thread calls this after each change of `state`. It may block on the disk.
  Status OnApplied(const placement::State& state);
  // Notes that some node has applied `revision`.
  void OnHeartbeat(std::uint64_t revision, placement::Placement& placement);
  // Calls `done` once `store` has applied all that it had proposed for the keys of `fence`. It
  // fails with kUnavailable if that takes seconds.
  void AwaitProposedWrites(store::Store& store, const codec::Fence& fence,
                           UniqueFunction<void(Status)> done);

 private:
  // Stops waiting for `revision`, which placement no longer has after an unsafe recovery.
  void Forget(std::uint64_t revision);

  FileSystem& files_;
  const Clock& clock_;
  Executor& timers_;
  kv::WriteFences enforced_;
  std::uint64_t saved_ = 0;  // Only the apply thread uses it.
  Mutex mutex_;
  std::uint64_t applied_ GUARDED_BY(mutex_) = 0;
  std::uint64_t expected_ GUARDED_BY(mutex_) = 0;
  bool is_asking_ GUARDED_BY(mutex_) = false;  // A read of placement's current state is under way.
};

}  // namespace rutile::node
