#include "store/peer_message.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "codec/fields.h"
#include "codec/integers.h"
#include "store/message_lane.h"

namespace rutile::store {
namespace {

// The first byte of every message. The values are part of the wire format.
enum class MessageKind : std::uint8_t {
  kRaft = 1,
  kSnapshotChunk = 2,
  kSnapshotChunkReply = 3,
  kDatagram = 4,
  kStoreHeartbeat = 5,
  kMembershipQuery = 6,
  kMembershipUpdate = 7,
  kRebuildQuery = 8,
  kRebuildPermit = 9,
  kStoreHeartbeatWithSupport = 10,
  kRaftWithPromise = 11,
  kLeasePromiseQuery = 12,
};

// These bits say which optional fields of a Raft message follow. A message without any takes only a
// few bytes.
enum Field : std::uint8_t {
  kLastLog = 1 << 0,
  kSlice = 1 << 1,
  kMatchHint = 1 << 2,
  kSnapshot = 1 << 3,
  kRead = 1 << 4,
  kPriority = 1 << 5,
  kAppliedAndCapacity = 1 << 6,
  kContext = 1 << 7,
};
enum Flag : std::uint8_t {
  kGranted = 1,
  kTransfer = 2,
  kRejected = 4,
  kHibernate = 8,
  kImpaired = 16
};

// These are far above what any store sends. An element takes many times its encoded size in memory.
constexpr std::uint64_t kMaxPeersInMessage = 1024;
constexpr std::uint64_t kMaxEntriesInMessage = 1u << 20;

// Reads the length of a list. One above `limit` fails the reader and reads as zero.
std::uint64_t GetListLength(codec::Reader& reader, std::uint64_t limit) {
  const std::uint64_t length = reader.Varint();
  if (length <= limit) return length;
  static_cast<void>(reader.Raw(reader.rest().size() + 1));
  return 0;
}

void PutLogId(std::string* out, const LogId& id) {
  codec::PutVarint(out, id.term.value());
  codec::PutVarint(out, id.index.value());
}

LogId GetLogId(codec::Reader& reader) {
  const Term term(reader.Varint());
  return LogId{term, Index(reader.Varint())};
}

// Uses zigzag encoding, which keeps small numbers of either sign short: 0, -1, 1, -2 ... become 0,
// 1, 2, 3 ...
void PutSigned(std::string* out, std::int32_t value) {
  const auto bits = static_cast<std::uint32_t>(value);
  codec::PutVarint(out, (bits << 1) ^ (value < 0 ? ~std::uint32_t{0} : 0));
}

std::int32_t GetSigned(codec::Reader& reader) {
  const auto bits = static_cast<std::uint32_t>(reader.Varint());
  return static_cast<std::int32_t>((bits >> 1) ^ ((bits & 1) != 0 ? ~std::uint32_t{0} : 0));
}

void PutPeers(std::string* out, const raft::PeerIds& peers) {
  codec::PutVarint(out, peers.size());
  for (const PeerId peer : peers) codec::PutVarint(out, peer.value());
}

raft::PeerIds GetPeers(codec::Reader& reader) {
  raft::PeerIds peers;
  const std::uint64_t count = GetListLength(reader, kMaxPeersInMessage);
  for (std::uint64_t i = 0; i < count && reader.ok(); ++i) peers.emplace_back(reader.Varint());
  return peers;
}

void AppendConfiguration(std::string* out, const raft::Configuration& configuration) {
  PutPeers(out, configuration.voters);
  PutPeers(out, configuration.outgoing);
  PutPeers(out, configuration.learners);
  PutPeers(out, configuration.learners_next);
  codec::PutFixed8(out, configuration.auto_leave ? 1 : 0);
}

raft::Configuration GetConfiguration(codec::Reader& reader) {
  raft::Configuration configuration;
  configuration.voters = GetPeers(reader);
  configuration.outgoing = GetPeers(reader);
  configuration.learners = GetPeers(reader);
  configuration.learners_next = GetPeers(reader);
  configuration.auto_leave = reader.Fixed8() != 0;
  return configuration;
}

void PutSlice(std::string* out, const LogSlice& slice) {
  PutLogId(out, slice.prev);
  codec::PutVarint(out, slice.entries.size());
  for (const Entry& entry : slice.entries) {
    // Indexes follow from slice.prev.
    codec::PutVarint(out, entry.id.term.value());
    codec::PutFixed8(out, static_cast<std::uint8_t>(entry.type));
    codec::PutBytes(out, entry.payload.view());
  }
}

// The entries share one copy of the message's bytes, so the whole slice takes one allocation.
LogSlice GetSlice(codec::Reader& reader, LogMemory* memory) {
  LogSlice slice;
  slice.prev = GetLogId(reader);
  const std::uint64_t count = GetListLength(reader, kMaxEntriesInMessage);
  if (count == 0) return slice;
  const std::string_view rest = reader.rest();
  // The count is not trusted. An entry takes at least three bytes, which bounds the real number.
  const Bytes copy = memory == nullptr
                         ? Bytes::Copy(rest)
                         : memory->Copy(rest, std::min<std::size_t>(count, rest.size() / 3));
  codec::Reader shared(copy.view());
  Index index = slice.prev.index;
  for (std::uint64_t i = 0; i < count && shared.ok(); ++i) {
    index = index.Next();
    const Term term(shared.Varint());
    const std::uint8_t type = shared.Fixed8();
    const std::string_view payload = shared.Bytes();
    if (!shared.ok() || type > static_cast<std::uint8_t>(EntryType::kConfig)) break;
    Entry& entry = slice.entries.emplace_back();
    entry.id = {.term = term, .index = index};
    entry.type = static_cast<EntryType>(type);
    if (payload.empty()) continue;
    entry.payload =
        copy.Slice(static_cast<std::size_t>(payload.data() - copy.view().data()), payload.size());
  }
  const bool is_complete = slice.entries.size() == count;
  // If an entry was malformed, reading past the end makes the outer reader reject the message.
  static_cast<void>(reader.Raw(is_complete ? rest.size() - shared.rest().size() : rest.size() + 1));
  return slice;
}

void PutRaftMessage(std::string* out, const raft::Message& m) {
  std::uint8_t fields = 0;
  if (m.last_log != LogId{}) fields |= kLastLog;
  if (m.slice.prev != LogId{} || !m.slice.empty()) fields |= kSlice;
  if (m.match != Index() || m.hint != LogId{}) fields |= kMatchHint;
  if (m.snapshot) fields |= kSnapshot;
  if (m.read != raft::ReadId() || m.read_index != Index()) fields |= kRead;
  if (m.context) fields |= kContext;
  if (m.priority != 0) fields |= kPriority;
  if (m.applied != Index() || m.room != raft::kUnlimitedCapacity) fields |= kAppliedAndCapacity;
  codec::PutFixed8(out, static_cast<std::uint8_t>(m.type));
  codec::PutFixed8(out, fields);
  codec::PutFixed8(
      out, static_cast<std::uint8_t>((m.granted ? kGranted : 0) | (m.transfer ? kTransfer : 0) |
                                     (m.rejected ? kRejected : 0) | (m.quiet ? kHibernate : 0) |
                                     (m.impaired ? kImpaired : 0)));
  codec::PutVarint(out, m.from.value());
  codec::PutVarint(out, m.to.value());
  codec::PutVarint(out, m.term.value());
  codec::PutVarint(out, m.commit.value());
  codec::PutVarint(out, m.round.value());
  if ((fields & kLastLog) != 0) PutLogId(out, m.last_log);
  if ((fields & kMatchHint) != 0) {
    codec::PutVarint(out, m.match.value());
    PutLogId(out, m.hint);
  }
  if ((fields & kSnapshot) != 0) {
    PutLogId(out, m.snapshot->id);
    AppendConfiguration(out, m.snapshot->configuration);
  }
  if ((fields & kRead) != 0) {
    codec::PutVarint(out, m.read.value());
    codec::PutVarint(out, m.read_index.value());
  }
  if ((fields & kContext) != 0) codec::PutBytes(out, *m.context);
  if ((fields & kPriority) != 0) PutSigned(out, m.priority);
  if ((fields & kAppliedAndCapacity) != 0) {
    codec::PutVarint(out, m.applied.value());
    codec::PutVarint(out, m.room + 1);  // Unlimited capacity wraps to zero.
  }
  if ((fields & kSlice) != 0) PutSlice(out, m.slice);  // This must be last; see GetSlice().
}

void GetRaftMessage(codec::Reader& reader, LogMemory* memory, raft::Message& m) {
  m.type = static_cast<raft::MessageType>(reader.Fixed8());
  const std::uint8_t fields = reader.Fixed8();
  const std::uint8_t flags = reader.Fixed8();
  m.granted = (flags & kGranted) != 0;
  m.transfer = (flags & kTransfer) != 0;
  m.rejected = (flags & kRejected) != 0;
  m.quiet = (flags & kHibernate) != 0;
  m.impaired = (flags & kImpaired) != 0;
  m.from = PeerId(reader.Varint());
  m.to = PeerId(reader.Varint());
  m.term = Term(reader.Varint());
  m.commit = Index(reader.Varint());
  m.round = raft::Round(reader.Varint());
  if ((fields & kLastLog) != 0) m.last_log = GetLogId(reader);
  if ((fields & kMatchHint) != 0) {
    m.match = Index(reader.Varint());
    m.hint = GetLogId(reader);
  }
  if ((fields & kSnapshot) != 0) {
    m.snapshot = raft::SnapshotMeta();
    m.snapshot->id = GetLogId(reader);
    m.snapshot->configuration = GetConfiguration(reader);
  }
  if ((fields & kRead) != 0) {
    m.read = raft::ReadId(reader.Varint());
    m.read_index = Index(reader.Varint());
  }
  if ((fields & kContext) != 0) m.context = std::string(reader.Bytes());
  if ((fields & kPriority) != 0) m.priority = GetSigned(reader);
  if ((fields & kAppliedAndCapacity) != 0) {
    m.applied = Index(reader.Varint());
    m.room = reader.Varint() - 1;
  }
  if ((fields & kSlice) != 0) m.slice = GetSlice(reader, memory);
}

bool IsKnown(raft::MessageType type) {
  return type >= raft::MessageType::kPreVote && type <= raft::MessageType::kReadIndexReply;
}

}  // namespace

// Lists the fields that precede the configuration.
void Fields(auto& io, codec::Is<SnapshotChunk> auto& chunk) {
  io(chunk.region, chunk.from, chunk.to, chunk.transfer, chunk.number, chunk.acknowledged,
     codec::Fixed(chunk.last), chunk.meta.id.term, chunk.meta.id.index);
}
void Fields(auto& io, codec::Is<SnapshotChunkReply> auto& reply) {
  io(reply.region, reply.from, reply.to, reply.transfer, reply.next, codec::Fixed(reply.refused));
}
void Fields(auto& io, codec::Is<LeasePromiseQuery> auto& query) {
  io(query.region, query.term, codec::Fixed(query.is_over));
}
void Fields(auto& io, codec::Is<MembershipQuery> auto& query) { io(query.region, query.peer); }
void Fields(auto& io, codec::Is<RebuildQuery> auto& query) {
  io(query.region, query.peer, query.number);
}
void Fields(auto& io, codec::Is<RebuildPermit> auto& permit) {
  io(permit.region, permit.peer, permit.number);
}
void Fields(auto& io, codec::Is<Datagram> auto& datagram) {
  io(codec::Fixed(datagram.channel), datagram.payload);
}
// The kind of the message says whether it has support, so a decoder must create that first.
void Fields(auto& io, codec::Is<StoreHeartbeat> auto& heartbeat) {
  io(heartbeat.incarnation, heartbeat.replica_failures, heartbeat.number);
  if (auto& support = heartbeat.support) io(support->incarnation, support->number, support->epoch);
}

std::string Encode(const RaftEnvelope& envelope) {
  return Encode(envelope.region, envelope.message, envelope.promise_epoch);
}

std::string Encode(RegionId region, const raft::Message& message, std::uint64_t promise_epoch) {
  std::string out =
      codec::EncodeTagged(promise_epoch == 0 ? MessageKind::kRaft : MessageKind::kRaftWithPromise);
  out.reserve(64 + message.slice.size_bytes());
  codec::PutVarint(&out, region.value());
  if (promise_epoch != 0) codec::PutVarint(&out, promise_epoch);
  PutRaftMessage(&out, message);
  return out;
}

std::string Encode(const LeasePromiseQuery& query) {
  return codec::EncodeTagged(MessageKind::kLeasePromiseQuery, query);
}

std::string Encode(const SnapshotChunk& chunk) {
  std::string out = codec::EncodeTagged(MessageKind::kSnapshotChunk, chunk);
  out.reserve(chunk.data.size() + 128);
  AppendConfiguration(&out, chunk.meta.configuration);
  codec::FieldWriter{&out}(chunk.term, chunk.data);
  return out;
}

std::string Encode(const SnapshotChunkReply& reply) {
  return codec::EncodeTagged(MessageKind::kSnapshotChunkReply, reply);
}

std::string Encode(const MembershipQuery& query) {
  return codec::EncodeTagged(MessageKind::kMembershipQuery, query);
}

std::string Encode(const MembershipUpdate& update) {
  return codec::EncodeTagged(MessageKind::kMembershipUpdate, update.to,
                             EncodeRegion(update.region));
}

std::string Encode(const RebuildQuery& query) {
  return codec::EncodeTagged(MessageKind::kRebuildQuery, query);
}

std::string Encode(const RebuildPermit& permit) {
  return codec::EncodeTagged(MessageKind::kRebuildPermit, permit);
}

std::string Encode(const Datagram& datagram) {
  return codec::EncodeTagged(MessageKind::kDatagram, datagram);
}

std::string Encode(const StoreHeartbeat& heartbeat) {
  const MessageKind kind =
      heartbeat.support ? MessageKind::kStoreHeartbeatWithSupport : MessageKind::kStoreHeartbeat;
  return codec::EncodeTagged(kind, heartbeat);
}

RegionId RegionOfMessage(std::string_view message) {
  codec::Reader reader(message);
  const auto kind = static_cast<MessageKind>(reader.Fixed8());
  const bool is_raft = kind == MessageKind::kRaft || kind == MessageKind::kRaftWithPromise;
  return RegionId(is_raft ? reader.Varint() : 0);
}

Lane LaneOf(std::string_view message) {
  constexpr std::size_t kMaxUrgentBytes = std::size_t{16} << 10;
  codec::Reader reader(message);
  const auto kind = static_cast<MessageKind>(reader.Fixed8());
  if (kind != MessageKind::kRaft && kind != MessageKind::kRaftWithPromise) {
    return message.size() > kMaxUrgentBytes ? Lane::kNormal : Lane::kUrgent;
  }
  const RegionId region(reader.Varint());
  if (kind == MessageKind::kRaftWithPromise) reader.Varint();
  const auto type = static_cast<raft::MessageType>(reader.Fixed8());
  const bool is_log = type == raft::MessageType::kAppend || type == raft::MessageType::kAppendReply;
  if (!is_log) return Lane::kUrgent;
  return region == kPlacementRegion ? Lane::kPlacement : Lane::kNormal;
}

Result<PeerMessage> DecodePeerMessage(std::string_view bytes, LogMemory* memory) {
  codec::FieldReader reader(bytes);
  const std::uint8_t kind = reader.Fixed8();
  PeerMessage message;
  switch (static_cast<MessageKind>(kind)) {
    case MessageKind::kRaft:
    case MessageKind::kRaftWithPromise: {
      RaftEnvelope& envelope = message.emplace<RaftEnvelope>();
      envelope.region = RegionId(reader.Varint());
      if (static_cast<MessageKind>(kind) != MessageKind::kRaft)
        envelope.promise_epoch = reader.Varint();
      GetRaftMessage(reader, memory, envelope.message);
      if (!IsKnown(envelope.message.type) || !envelope.message.slice.Validate()) {
        return Status(Code::kCorruption, "peer message: malformed Raft message");
      }
      break;
    }
    case MessageKind::kSnapshotChunk: {
      SnapshotChunk chunk = reader.Read<SnapshotChunk>();
      chunk.meta.configuration = GetConfiguration(reader);
      reader(chunk.term, chunk.data);
      message = std::move(chunk);
      break;
    }
    case MessageKind::kSnapshotChunkReply: message = reader.Read<SnapshotChunkReply>(); break;
    case MessageKind::kMembershipQuery: message = reader.Read<MembershipQuery>(); break;
    case MessageKind::kMembershipUpdate: {
      MembershipUpdate update;
      update.to = PeerId(reader.Varint());
      const std::string_view region = reader.Bytes();
      if (!reader.ok()) break;
      RUTILE_ASSIGN_OR_RETURN(update.region, DecodeRegion(region));
      message = std::move(update);
      break;
    }
    case MessageKind::kRebuildQuery: message = reader.Read<RebuildQuery>(); break;
    case MessageKind::kRebuildPermit: message = reader.Read<RebuildPermit>(); break;
    case MessageKind::kDatagram: message = reader.Read<Datagram>(); break;
    case MessageKind::kStoreHeartbeat: message = reader.Read<StoreHeartbeat>(); break;
    case MessageKind::kStoreHeartbeatWithSupport:
      message = StoreHeartbeat{.support = Support()};
      reader(std::get<StoreHeartbeat>(message));
      break;
    case MessageKind::kLeasePromiseQuery: message = reader.Read<LeasePromiseQuery>(); break;
    default: return Status(Code::kCorruption, fmt::format("peer message: unknown kind {}", kind));
  }
  if (!reader.Done()) return Status(Code::kCorruption, "peer message: wrong length");
  return message;
}

std::string EncodeHardState(const raft::HardState& state) {
  std::string out;
  codec::PutVarint(&out, state.term.value());
  codec::PutVarint(&out, state.vote.value());
  codec::PutVarint(&out, state.commit.value());
  if (state.impaired_until) PutLogId(&out, *state.impaired_until);
  return out;
}

Result<raft::HardState> DecodeHardState(std::string_view bytes) {
  codec::Reader reader(bytes);
  raft::HardState state;
  state.term = Term(reader.Varint());
  state.vote = PeerId(reader.Varint());
  state.commit = Index(reader.Varint());
  if (reader.ok() && !reader.rest().empty()) state.impaired_until = GetLogId(reader);
  if (!reader.Done()) return Status(Code::kCorruption, "hard state: wrong length");
  return state;
}

}  // namespace rutile::store
