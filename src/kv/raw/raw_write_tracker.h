#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "base/ids.h"
#include "base/key_range.h"
#include "base/mutex.h"
#include "base/task.h"
#include "store/region_access.h"

namespace rutile::kv {

// Lets a leader prove that a range still has no raw keys when it proposes to delete it.
//
// Every command that may add a raw key passes through Admit(). The prover starts a watch, takes a
// snapshot once the earlier commands have ended, and finds no raw key in it. If it can then seal
// the watch, no raw key has been added since, and none is added until it drops the watch. It must
// propose in the term and the epoch in which it started. Raw writes are thus rejected only during
// the proposal, and not during the scan.
//
// Thread-safe. Regions are sharded, so that writers rarely share a mutex.
class RawWriteTracker {
 public:
  // A watch ends when it is destroyed. Its fields are guarded by the mutex of its region's shard.
  struct Watch {
    RegionId region = {};
    KeyRange range = {};  // It is encoded like region boundaries.
    bool is_written = false;
    bool is_sealed = false;
  };

  // Registers `command` as in progress until `*done` runs, which this wraps. An import counts as a
  // write to all keys of its region. If the command writes to a sealed range, this fails it by
  // running `*done`, and returns false.
  bool Admit(RegionId region, const store::Command& command, store::WriteDone* done);

  // Starts `watch`. Returns true if the region has no command in progress. Otherwise `ready` runs
  // on the thread that ends the last of those commands.
  [[nodiscard]] bool Start(const std::shared_ptr<Watch>& watch, Task ready);
  // Returns false if a command has written to the range since Start().
  bool TrySeal(Watch& watch);

 private:
  struct Waiter {
    std::uint64_t last_sequence = 0;  // It waits for the commands up to this one.
    std::size_t commands = 0;         // This many of them are still in progress.
    Task ready = {};
  };
  struct RegionWrites {
    std::size_t commands = 0;  // The number of commands in progress.
    std::vector<Waiter> waiters = {};
  };
  struct Shard {
    Mutex mutex;
    std::uint64_t last_sequence GUARDED_BY(mutex) = 0;
    // It has only the regions with commands in progress.
    std::map<RegionId, RegionWrites> regions GUARDED_BY(mutex);
    std::vector<std::weak_ptr<Watch>> watches GUARDED_BY(mutex);
  };

  Shard& ShardOf(RegionId region) { return shards_[region.value() % shards_.size()]; }
  // Returns the sequence number of the command, or zero if it writes to a sealed range.
  std::uint64_t Begin(RegionId region, const store::Command& command);
  void End(RegionId region, std::uint64_t sequence);

  // The count is prime, because region ids tend to have a constant stride.
  std::array<Shard, 61> shards_;
};

}  // namespace rutile::kv
