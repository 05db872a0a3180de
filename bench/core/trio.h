#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/random.h"
#include "raft/raft.h"

namespace rutile::bench {

// The tick interval of the default options. Time is simulated.
inline constexpr Duration kTick = Milliseconds(50);

// A Raft group of three members that runs on one thread without I/O.
//
// Writes are durable immediately, applying an entry only counts it, and messages are delivered in
// memory in the order in which they were sent. bench/core/etcd-raft and bench/core/raft-rs drive
// their libraries the same way.
//
// Not thread-safe.
class Trio {
 public:
  explicit Trio(std::uint64_t seed);

  // Proposes `payloads` on the leader in one call, moving from them, and delivers messages until
  // none is in flight.
  void Propose(std::span<Bytes> payloads);
  // Ticks all three members and delivers messages until none is in flight.
  void Tick();
  // Elects member 1.
  void Elect();
  // Compacts each member's log down to the last `keep` applied entries.
  void Compact(std::size_t keep);

  // Frees the capacity of the empty message queues, so that it does not count as the core's memory.
  void ShrinkQueues();

  // Returns the number of entries that the slowest member has applied, excluding the no-op entries
  // that start a term.
  std::uint64_t applied() const;
  raft::Raft& leader() { return *members_[0].core; }

 private:
  struct Member {
    std::unique_ptr<raft::Raft> core = {};
    std::uint64_t applied = 0;
  };

  void Handle(Member& member, raft::Effects&& effects);
  void Deliver();

  SeededRandom random_;
  Instant now_{};
  std::vector<Member> members_;
  std::vector<raft::Message> sent_ = {};      // Sent and not yet delivered.
  std::vector<raft::Message> arriving_ = {};  // Being delivered. A member so that it is reused.
};

}  // namespace rutile::bench
