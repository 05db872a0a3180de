#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "raft/types.h"

namespace rutile::raft {

// A copy of the leader's Progress for one follower, for status pages, scheduling and tests.
struct PeerStatus {
  PeerId id = {};
  Index match = {};        // The follower has the leader's log on disk up to this index.
  Index next = {};         // The index of the next entry to send.
  std::string state = {};  // "probe", "replicate" or "snapshot".
  bool active = false;     // The follower has replied since the last quorum check.
  // The follower has replied since the quorum check before the last one. Unlike `active`, this is
  // never false merely because a check has just happened.
  bool lately_active = false;
  bool paused = false;       // No more entries are sent until the follower replies.
  std::size_t inflight = 0;  // The number of unacknowledged appends.
  // The values below are those that the follower last reported, or the defaults before that.
  std::int32_t priority = 0;
  Index applied = {};
  std::uint64_t room = kUnlimitedCapacity;  // How many more bytes of entries it accepts.
};

}  // namespace rutile::raft
