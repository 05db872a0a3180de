#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/small_mutex.h"

namespace rutile::txn {

// Serializes commands that touch the same keys, so that what a command reads stays valid until its
// changes are applied. Each key has a FIFO queue, and a command runs when it is at the front of all
// its queues. A command joins all its queues at once, so latches cannot deadlock.
//
// As in TiKV, a key is identified by its 64-bit hash. A collision only makes a command wait for an
// unrelated one. The queues are divided into shards by that hash. Shards by region would not do,
// because during a split one key has commands in two regions.
//
// Thread-safe. No method waits for another command.
class Latches {
 public:
  // The base class of a command. The latches share its ownership while it is in a queue.
  class Holder {
   private:
    friend class Latches;
    std::vector<std::size_t> hashes_;  // They are unique, and in the order of their shards.
    std::atomic<std::size_t> blocked_keys_ = 0;  // The number of queues in which it is not first.
    std::uint64_t arrival_ = 0;                  // It is set only if the command has to wait.
  };
  using HolderPtr = std::shared_ptr<Holder>;

  // Queues `command` for all its keys, and returns whether it holds them all and may run. If not,
  // the Release() that frees its last key returns it. Keys may be unsorted and repeated. A command
  // may be passed only once.
  bool Acquire(const HolderPtr& command, const std::vector<std::string>& keys);
  // Removes a running or waiting command, once. Returns the commands that may now run, in order of
  // arrival. Among them may be one that another thread is removing. REQUIRES: the caller owns
  // `command` too.
  std::vector<HolderPtr> Release(const Holder& command);

  // Returns the commands that have a key, including all that are queued during the whole call.
  std::vector<HolderPtr> List() const;

 private:
  static constexpr std::size_t kShardBits = 6;

  struct Queue {
    HolderPtr holder = {};
    std::list<HolderPtr> waiters = {};
  };
  struct alignas(64) Shard {
    mutable SmallMutex mutex;  // Several are locked in the order of their indexes.
    // Looked up only, except by List(). A key has a queue only while a command holds it.
    std::unordered_map<std::size_t, Queue> queues;
  };

  Shard& ShardOf(std::size_t hash) { return shards_[hash >> (8 * sizeof hash - kShardBits)]; }
  // Locks or unlocks each shard of the sorted `hashes` once.
  void SetLocked(const std::vector<std::size_t>& hashes, bool is_locked);

  std::array<Shard, std::size_t{1} << kShardBits> shards_;
  std::atomic<std::uint64_t> arrivals_ = 0;
};

}  // namespace rutile::txn
