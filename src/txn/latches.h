#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/strong_id.h"

namespace rutile::txn {

// Identifies a running transactional command within a store.
using CommandId = StrongId<struct CommandIdTag>;

// Serializes commands that touch the same keys, so that what a command reads stays valid until its
// changes are applied. Each key has a FIFO queue, and a command runs when it is at the front of all
// its queues. A command joins all its queues at once, so latches cannot deadlock.
//
// As in TiKV, a key is identified by its 64-bit hash. A collision only makes a command wait for an
// unrelated one. Not thread-safe. No method blocks.
class Latches {
 public:
  // Queues `command` for all its keys, and returns whether it holds them all and may run. If not,
  // the Release() that frees its last key returns it. Keys may be unsorted and repeated. REQUIRES:
  // `command` is not already queued or running.
  bool Acquire(CommandId command, const std::vector<std::string>& keys);

  // Removes a running or waiting command. Returns the commands that may now run, in order of
  // arrival. REQUIRES: `command` was passed to Acquire() and has not been released.
  std::vector<CommandId> Release(CommandId command);

  std::size_t commands() const { return commands_.size(); }
  std::size_t waiting() const { return waiting_; }

 private:
  using KeyHash = std::size_t;
  struct Queue {
    CommandId holder = {};
    std::list<CommandId> waiters = {};

    CommandId last() const { return waiters.empty() ? holder : waiters.back(); }
  };
  struct Command {
    std::vector<KeyHash> keys = {};  // They are unique.
    std::size_t blocked_keys = 0;    // The number of queues in which it is not first.
    std::uint64_t arrival = 0;
  };

  // Looked up only. A key has a queue only while a command holds it.
  std::unordered_map<CommandId, Command> commands_;
  std::unordered_map<KeyHash, Queue> queues_;
  std::size_t waiting_ = 0;  // The number of commands with blocked keys.
  std::uint64_t arrivals_ = 0;
};

}  // namespace rutile::txn
