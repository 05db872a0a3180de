#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>

#include "base/ids.h"
#include "base/status.h"
#include "raft/types.h"
#include "store/liveness/store_heartbeat.h"
#include "store/log/log_memory.h"
#include "store/region/region.h"

namespace rutile::store {

// The messages that stores send to each other. docs/internals/formats/peer-message.md specifies
// their encoding.

// A Raft message between two peers of one region.
struct RaftEnvelope {
  RegionId region = {};
  raft::Message message = {};
  // The support epoch of the lease promise that a follower gives with this message, or zero if it
  // gives none.
  std::uint64_t promise_epoch = 0;
};

// Asks whether a lease promise is still needed. A follower that hears nothing from the leader to
// which it gave the promise in `term` sends this to that leader's store. The store returns it with
// `is_over` set if its peer no longer leads that term.
struct LeasePromiseQuery {
  RegionId region = {};
  Term term = {};
  bool is_over = false;
};

// One chunk of a snapshot transfer. Chunks are numbered from 0. The receiver acknowledges them
// cumulatively, and at most ReplicaOptions::snapshot_window are unacknowledged at a time.
struct SnapshotChunk {
  RegionId region = {};
  PeerId from = {};
  PeerId to = {};
  std::uint64_t transfer = 0;  // Chosen by the sender to distinguish its attempts.
  std::uint64_t number = 0;
  std::uint64_t acknowledged = 0;  // The receiver has acknowledged all chunks below this.
  bool last = false;
  raft::SnapshotMeta meta = {};
  // The term in which the sender leads, or the term of the snapshot's last entry if that is higher.
  Term term = {};
  std::string data = {};  // Records written by AppendSnapshotRecord().
};

// Acknowledges the chunks of a snapshot transfer, or rejects the transfer.
struct SnapshotChunkReply {
  RegionId region = {};
  PeerId from = {};
  PeerId to = {};
  std::uint64_t transfer = 0;
  std::uint64_t next = 0;  // All chunks before this one have arrived.
  bool refused = false;    // The sender must abort: the snapshot is not needed, or does not fit.
};

// Asks whether `peer` is still a member of the region. A replica sends it when it hears from no
// leader.
struct MembershipQuery {
  RegionId region = {};
  PeerId peer = {};
};

// Carries the region descriptor that a store knows, to a peer that asked for it or that was
// removed. The descriptor was applied on some store, so it is committed.
struct MembershipUpdate {
  PeerId to = {};
  Region region = {};
};

// Asks the leader whether a replica with damaged data may discard them and be rebuilt. The permit
// repeats `number`, so that a permit for an older query is ignored.
struct RebuildQuery {
  RegionId region = {};
  PeerId peer = {};
  std::uint64_t number = 0;
};
// A query with this number only asks whether the leader has an intact copy. Its permit confirms
// that, and does not allow the peer to discard its data.
inline constexpr std::uint64_t kIntactCopyQuery = 0;
// The leader's positive reply to a RebuildQuery: the group can work without the peer for a while.
struct RebuildPermit {
  RegionId region = {};
  PeerId peer = {};
  std::uint64_t number = 0;
};

// An opaque message for a component other than a region. `channel` identifies the component.
struct Datagram {
  std::uint8_t channel = 0;
  std::string payload = {};
};

using PeerMessage =
    std::variant<RaftEnvelope, SnapshotChunk, SnapshotChunkReply, MembershipQuery, MembershipUpdate,
                 RebuildQuery, RebuildPermit, Datagram, StoreHeartbeat, LeasePromiseQuery>;

std::string Encode(const RaftEnvelope& envelope);
std::string Encode(const SnapshotChunk& chunk);
std::string Encode(const SnapshotChunkReply& reply);
std::string Encode(const MembershipQuery& query);
std::string Encode(const MembershipUpdate& update);
std::string Encode(const RebuildQuery& query);
std::string Encode(const RebuildPermit& permit);
std::string Encode(const Datagram& datagram);
std::string Encode(const StoreHeartbeat& heartbeat);
std::string Encode(const LeasePromiseQuery& query);
// Produces the same bytes as encoding a RaftEnvelope with these fields, without copying the
// message.
std::string Encode(RegionId region, const raft::Message& message, std::uint64_t promise_epoch);
// Returns kCorruption for a malformed message. Entry payloads are charged to `memory` unless it is
// null.
Result<PeerMessage> DecodePeerMessage(std::string_view bytes, LogMemory* memory = nullptr);

// These convert the hard state to and from its form in the WAL (docs/internals/formats/wal.md).
std::string EncodeHardState(const raft::HardState& state);
Result<raft::HardState> DecodeHardState(std::string_view bytes);

}  // namespace rutile::store
