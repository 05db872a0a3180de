#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/small_vector.h"
#include "raft/types.h"

namespace rutile::raft {

// The ReadIndex requests that a follower has forwarded to its leader and that have no reply yet.
//
// Each request is sent under a number that is never reused. Otherwise a late reply could be
// mistaken for the reply to a newer request with the same id, which would allow a stale read.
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
  bool empty() const { return requests_.empty(); }

 private:
  struct Request {
    ReadId number = {};  // Identifies the request in messages.
    ReadId id = {};      // Chosen by the caller of Raft::ReadIndex().
    int ticks_left = 0;
  };

  std::uint64_t next_;
  SmallVector<Request, 0> requests_ = {};  // Ordered by number.
};

}  // namespace rutile::raft
