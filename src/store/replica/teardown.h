#pragma once

#include <cstdint>

#include "base/rare.h"
#include "store/region/region.h"

namespace rutile::store {

// Tracks the steps by which a replica shuts down, and decides what happens to its data.
//
//   running -> retiring -> stopped -> finished
//
// A retiring replica is no longer needed, but still applies what it knows to be committed. A
// stopped one takes no input and waits for its apply queue and its log writes. It is finished when
// nothing is in flight, so that the store may reuse its place in the log and the engine. A merge
// source and a damaged replica stop without retiring first.
//
// Not thread-safe: owned by ReplicaLifecycle and used on its replica's executor.
class Teardown {
 public:
  // The final treatment of the replica's data.
  enum class Disposal : std::uint8_t {
    kDestroy,  // The peer is not a member any more.
    kMerge,    // The target of a merge takes the data over.
    kRebuild,  // The data is corrupt. An empty replica replaces this one.
  };

  // Returns true if the replica was running until now.
  bool BeginRetiring();
  // REQUIRES: !is_stopped().
  void Stop(Disposal disposal);
  // Records the descriptor that the apply queue ended with.
  void OnApplyStopped(const Region& applied) { applied_region_ = applied; }
  // Returns whether log writes are all that the teardown may still have to wait for.
  bool CanFinish() const { return phase_ == Phase::kStopped && applied_region_.has_value(); }
  // REQUIRES: CanFinish(), and no log write is in flight.
  void Finish() { phase_ = Phase::kFinished; }

  // Records that the peer was removed, whatever the known descriptors say.
  void MarkRemoved() { is_removed_ = true; }
  // Records a descriptor that another store has applied.
  void OnRemoteRegion(const Region& region);

  bool is_retiring() const { return phase_ == Phase::kRetiring; }
  bool is_stopped() const { return phase_ >= Phase::kStopped; }
  bool is_removed() const { return is_removed_; }
  Disposal disposal() const { return disposal_; }  // REQUIRES: is_stopped().
  // These two require that OnApplyStopped() was called.
  const Region& applied_region() const { return *applied_region_; }
  const Region& newest_region() const;

 private:
  enum class Phase : std::uint8_t { kRunning, kRetiring, kStopped, kFinished };

  Rare<Region> applied_region_;
  Rare<Region> remote_region_;              // The remote descriptor with the highest conf_version.
  Phase phase_ = Phase::kRunning;           // It only advances.
  Disposal disposal_ = Disposal::kDestroy;  // It is set once, by Stop().
  bool is_removed_ = false;
};

}  // namespace rutile::store
