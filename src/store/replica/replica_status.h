#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "raft/log_tail.h"
#include "raft/peer_status.h"
#include "raft/types.h"
#include "store/region/region.h"

namespace rutile::store {

// A point-in-time copy of one replica's state, for status pages and metrics. raft::LogTail defines
// the log positions.
struct ReplicaStatus {
  Region region = {};
  PeerId self = {};
  PeerId leader = {};
  raft::Role role = raft::Role::kFollower;
  Term term = {};
  Index base = {};
  Index applied = {};
  Index committed = {};
  Index durable = {};
  Index last = {};
  std::vector<raft::TermRun> terms = {};  // The newest terms in the log, oldest first.
  Index applying = {};
  Index submitted = {};
  Index first_resident = {};  // It is last + 1 if no payload is cached.
  std::size_t resident_bytes = 0;
  std::uint64_t log_segments = 0;            // See wal::Wal::PinnedSegmentCount().
  std::vector<raft::PeerStatus> peers = {};  // Set only on the leader.
  bool hibernated = false;                   // The region is idle and gets no ticks.
  std::optional<LogId> impaired_until = {};  // See raft::HardState.
  std::string poisoned = {};                 // Not empty if the replica is poisoned.
  // The admitted requests that have not completed. See Admission.
  std::size_t waiting_writes = 0;
  std::size_t waiting_write_bytes = 0;
  std::size_t waiting_reads = 0;
  Term last_term = {};
  // The configuration in force, which is the newest in the log. `region` has the applied one.
  raft::Configuration configuration = {};
  bool installs_snapshot = false;
  Index installed = {};  // The last snapshot that it has installed since it was started, or zero.
};

}  // namespace rutile::store
