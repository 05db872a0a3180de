#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/rare.h"
#include "base/time.h"
#include "raft/ring_queue.h"
#include "raft/types.h"

namespace rutile::raft {

// Numbers a leader's heartbeat rounds, and derives from their replies which reads may be served
// (Raft 6.4) and when the lease starts.
//
// A read waits for a round that is sent after it arrived, because a reply to an older round says
// nothing about the time since. When a quorum has acknowledged round r, the reads of all rounds up
// to r may be served. The lease runs from the time at which r was sent: every member of that quorum
// received it later, and refuses votes for longer than the lease.
//
// Not thread-safe: owned by Leadership.
class ReadRounds {
 public:
  struct Read {
    PeerId from = {};  // The peer that asked.
    ReadId id = {};    // Chosen by that peer.
    Index index = {};  // The commit index on arrival, which must be applied before the read.
    Rare<std::string> context = {};  // Returned with the result.
  };

  // Queues a read for the next round.
  void Add(Read read);
  // Returns whether waiting reads need a new round now. At most one round with reads is in flight,
  // and the reads that arrive meanwhile share the next.
  bool WantsRound() const;
  // Starts a round at `now`, which carries the reads that have none yet.
  Round Start(Instant now);
  // Records that a quorum has acknowledged `round`, and returns the reads that may be served.
  std::vector<Read> Confirm(Round round);
  Round sent() const { return sent_; }
  bool HasWaiting() const { return !waiting_.empty(); }

  // The time at which the newest round that grants a lease was sent.
  std::optional<Instant> lease_start() const { return lease_start_; }
  // Ends the lease. Only rounds that start after this call can grant a new one.
  void ForgetLease();

  // Removes and returns the waiting reads, when the leader steps down.
  std::vector<Read> Abandon();

 private:
  RingQueue<std::pair<Round, Read>> waiting_ = {};            // Ordered by round.
  RingQueue<std::pair<Round, Instant>, 1> unconfirmed_ = {};  // The rounds in (confirmed_, sent_].
  Round sent_ = {};
  Round confirmed_ = {};
  Round carries_reads_ = {};  // The newest round that carries reads.
  Round lease_after_ = {};    // Rounds up to this one grant no lease.
  std::optional<Instant> lease_start_ = {};
};

}  // namespace rutile::raft
