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

// What stores say to each other, one kind per purpose. docs/formats/peer-message.md has the bytes.

// A message between two peers of one region.
struct RaftEnvelope {
  RegionId region = {};
  raft::Message message = {};
  std::uint64_t pledge = 0;  // The epoch of a follower's Pledge; zero: the message brings none.
};

// A follower that hears nothing asks the store of the leader whom it has pledged itself to in
// `term`. The same comes back with `is_over` if that one does not lead it any more.
struct PledgeQuery {
  RegionId region = {};
  Term term = {};
  bool is_over = false;
};

// A part of a snapshot on its way. Parts are numbered from 0; the receiver asks for the next one by
// acknowledging the last, so at most SnapshotOptions::window parts are on their way.
struct SnapshotPart {
  RegionId region = {};
  PeerId from = {};
  PeerId to = {};
  std::uint64_t transfer = 0;  // Chosen by the sender; tells attempts apart.
  std::uint64_t number = 0;
  std::uint64_t acknowledged = 0;  // The receiver has told that it has all before this one.
  bool last = false;
  raft::SnapshotMeta meta = {};
  Term term = {};         // The sender's as leader, or that of what is sent if that is later.
  std::string data = {};  // Records of SnapshotWriter.
};

struct SnapshotPartReply {
  RegionId region = {};
  PeerId from = {};
  PeerId to = {};
  std::uint64_t transfer = 0;
  std::uint64_t next = 0;  // All parts before this one have arrived.
  bool refused = false;    // Give up: not wanted, or no room.
};

// Asked by a replica that hears nothing from a leader: is `peer` a member still?
struct MembershipQuery {
  RegionId region = {};
  PeerId peer = {};
};

// What a store knows of a region, told to a peer that asks or that is not a member any more. The
// descriptor was applied somewhere, so all that it says was committed.
struct MembershipNews {
  PeerId to = {};
  Region region = {};
};

// Asked by a replica whose data the disk has damaged, of its leader's store: may it give them up
// and start over? The answer has the same number, so that no old one counts.
struct RebuildQuery {
  RegionId region = {};
  PeerId peer = {};
  std::uint64_t number = 0;
};
// A query with this number only asks whether the leader has an intact copy. Its permit confirms
// that, and does not allow the peer to start over.
inline constexpr std::uint64_t kIntactCopyQuery = 0;
// The others can do without it for a while.
struct RebuildPermit {
  RegionId region = {};
  PeerId peer = {};
  std::uint64_t number = 0;
};

// For another user of the transport than regions; `channel` tells which.
struct Datagram {
  std::uint8_t channel = 0;
  std::string payload = {};
};

using PeerMessage =
    std::variant<RaftEnvelope, SnapshotPart, SnapshotPartReply, MembershipQuery, MembershipNews,
                 RebuildQuery, RebuildPermit, Datagram, Beat, PledgeQuery>;

std::string Encode(const RaftEnvelope& envelope);
std::string Encode(const SnapshotPart& part);
std::string Encode(const SnapshotPartReply& reply);
std::string Encode(const MembershipQuery& query);
std::string Encode(const MembershipNews& news);
std::string Encode(const RebuildQuery& query);
std::string Encode(const RebuildPermit& permit);
std::string Encode(const Datagram& datagram);
std::string Encode(const Beat& beat);
std::string Encode(const PledgeQuery& query);
// The same bytes as for an envelope with these, without a copy of the message.
std::string Encode(RegionId region, const raft::Message& message, std::uint64_t pledge);
// What entries bring is counted in `memory`, if there is one.
Result<PeerMessage> DecodePeerMessage(std::string_view bytes, LogMemory* memory = nullptr);

// The hard state as the log engine keeps it (docs/formats/wal.md).
std::string EncodeHardState(const raft::HardState& state);
Result<raft::HardState> DecodeHardState(std::string_view bytes);

void AppendConfiguration(std::string* out, const raft::Configuration& configuration);

}  // namespace rutile::store
