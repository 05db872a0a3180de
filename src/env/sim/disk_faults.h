#pragma once

#include <cstdint>
#include <map>

#include "base/random.h"
#include "base/time.h"

namespace rutile::sim {

// The kinds of disk operations. A directory listing fails separately, but is as slow as a read.
enum class DiskOperation : std::uint8_t { kRead, kWrite, kSync, kList };

// The faults injected into a simulated disk: I/O errors, stalls, slowdowns, exhausted file
// descriptors and syncs that do nothing.
//
// A test or the nemesis arms a fault, and SimFileSystem asks before each operation which faults
// apply. The class has no clock or random generator of its own: all times are World::Now() values.
//
// Not thread-safe: it is used on the thread that runs the world.
class DiskFaults {
 public:
  // --- I/O errors.

  // Makes the next `count` operations of this kind fail, replacing any earlier count.
  void FailNext(DiskOperation operation, std::uint64_t count) { fail_next_[operation] = count; }
  void SetFailureRate(DiskOperation operation, std::uint32_t per_million) {
    failure_rate_[operation] = per_million;
  }
  // Decides whether an operation fails. It draws from `random` only if a failure rate decides.
  bool ShouldFail(DiskOperation operation, Random& random);

  // --- Latency.

  // Blocks all operations until `until`. It never shortens a stall.
  void StallUntil(Duration until);
  void EndStall() { stalled_until_ = {}; }
  Duration stalled_until() const { return stalled_until_; }
  // Multiplies the latency of this kind of operation, replacing any earlier slowdown.
  void SlowUntil(DiskOperation operation, std::int64_t factor, Duration until) {
    slowdowns_[operation] = {.factor = factor, .until = until};
  }
  void EndSlowdowns() { slowdowns_.clear(); }
  // Returns the factor for the latency of an operation that starts at `now`.
  std::int64_t LatencyFactor(DiskOperation operation, Duration now) const;

  // --- File descriptors.

  // Leaves the process without descriptors until `until`. It never shortens a shortage.
  void ExhaustDescriptorsUntil(Duration until);
  void RestoreDescriptors() { no_descriptors_until_ = {}; }
  // Returns whether a descriptor is available at `now`, and records it if not.
  bool TryTakeDescriptor(Duration now);
  bool has_lacked_descriptors() const { return has_lacked_descriptors_; }

  // --- Syncs.

  // Makes every later file sync report success without persisting anything.
  void IgnoreSyncs() { ignores_syncs_ = true; }
  bool ignores_syncs() const { return ignores_syncs_; }

  // Ends the faults that belong to the process: pending FailNext() counts and the descriptor
  // shortage. The others belong to the disk and persist.
  void OnProcessKilled();

 private:
  struct Slowdown {
    std::int64_t factor = 1;
    Duration until = {};
  };

  std::map<DiskOperation, std::uint64_t> fail_next_;
  std::map<DiskOperation, std::uint32_t> failure_rate_;  // Rates are per million operations.
  Duration stalled_until_ = {};
  std::map<DiskOperation, Slowdown> slowdowns_;
  Duration no_descriptors_until_ = {};
  bool has_lacked_descriptors_ = false;  // It is never reset.
  bool ignores_syncs_ = false;
};

}  // namespace rutile::sim
