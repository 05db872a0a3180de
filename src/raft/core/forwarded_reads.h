#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/small_vector.h"
#include "raft/types.h"

namespace rutile::raft {

// The ReadIndex requests that a follower has sent to its leader and that have no answer yet.
//
// Each request travels under a number that is never reused. Otherwise a late answer could be taken
// for the answer to a newer request with the same id, which would allow a stale read.
//
// Not thread-safe: owned by Raft::Core.
class ForwardedReads {
 public:
  // `first` should be random, so that numbers do not repeat after a restart either.
  explicit ForwardedReads(std::uint64_t first) : next_(first) {}

  // Returns the number to send to the leader. The request expires after `timeout_ticks`.
  ReadId Add(ReadId id, int timeout_ticks);
  // Removes the request with this number and returns the caller's id for it.
  std::optional<ReadId> Take(ReadId number);
  // Removes and returns the requests that expire with this tick.
  std::vector<ReadId> Tick();
  // Removes and returns all requests.
  std::vector<ReadId> Abandon();
  bool empty() const { return questions_.empty(); }

 private:
  struct Question {
    ReadId number = {};
    ReadId id = {};
    int ticks_left = 0;
  };

  std::uint64_t next_;
  SmallVector<Question, 0> questions_ = {};  // Ordered by number.
};

}  // namespace rutile::raft
