#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/rare.h"
#include "raft/raft.h"
#include "store/region/region_error.h"
#include "store/replica/replica_requests.h"

namespace rutile::store {

// Holds the linearizable reads of one replica that cannot be served under the lease.
//
// Reads that arrive together share one ReadIndex request. They wait first for its response, which
// confirms them, and then until the replica has applied the read index. A confirmation is valid for
// one generation, which ends when the term changes or the replica's data is replaced.
//
// Not thread-safe: owned by Replica and used on its executor.
class ReadQueue {
 public:
  // The arguments for raft::Raft::ReadIndex().
  struct IndexRequest {
    raft::ReadId id = {};
    Rare<std::string> context = {};  // The reads' requests for the leader's ReadAdmission, if any.
  };
  struct Confirmed {
    std::uint64_t generation = 0;
    std::vector<ReadRequest> reads = {};
  };

  // Queues a batch of reads. REQUIRES: !reads.empty().
  IndexRequest Add(std::vector<ReadRequest> reads, bool is_leader);
  // Handles the response to a ReadIndex request, and returns whether it confirms a batch. A read
  // fails with `not_leader` if there is no read index, or no response to its admission request.
  bool OnReadIndex(const raft::ReadReady& ready, Term term, const NotLeader& not_leader);
  // Removes the confirmed batch with the lowest read index, if that is at most `applied`. The
  // caller must submit the reads again if their generation has ended.
  std::optional<Confirmed> PopReady(Index applied);
  void FailAll(const RegionError& error);
  bool has_confirmed() const { return pending_ && !pending_->confirmed.empty(); }

  // Returns the current generation, which never decreases. See LeaseState::generation.
  std::uint64_t Generation(Term term) const { return term.value() + invalidations_; }
  // Ends the generation, because the replica's data is about to be replaced or destroyed.
  void Invalidate() { ++invalidations_; }

  // Records whether the leader of `term` is about to send read indexes to followers.
  void ObserveOutgoing(const raft::Messages& messages, Term term);
  // Returns whether a follower may have exposed an entry that the leader has not applied.
  bool HasFollowerReads(Term term) const { return follower_read_term_ == term; }

 private:
  struct Pending {
    std::map<raft::ReadId, std::vector<ReadRequest>> unconfirmed = {};
    std::multimap<Index, Confirmed> confirmed = {};  // The key is the read index.
  };

  void ReleaseIfEmpty();

  std::uint64_t next_id_ = 1;
  std::unique_ptr<Pending> pending_;  // Null while no read waits, which keeps idle replicas small.
  std::uint64_t invalidations_ = 0;   // The number of calls to Invalidate().
  Term follower_read_term_ = {};      // The last term in which followers served reads.
};

}  // namespace rutile::store
