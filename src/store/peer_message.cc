#include "store/peer_message.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "codec/integers.h"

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

raft::Message GetRaftMessage(codec::Reader& reader, LogMemory* memory) {
  raft::Message m;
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
  return m;
}

std::string BeginMessage(MessageKind kind) {
  std::string out;
  codec::PutFixed8(&out, static_cast<std::uint8_t>(kind));
  return out;
}

SnapshotChunk GetSnapshotChunk(codec::Reader& reader) {
  SnapshotChunk chunk;
  chunk.region = RegionId(reader.Varint());
  chunk.from = PeerId(reader.Varint());
  chunk.to = PeerId(reader.Varint());
  chunk.transfer = reader.Varint();
  chunk.number = reader.Varint();
  chunk.acknowledged = reader.Varint();
  chunk.last = reader.Fixed8() != 0;
  chunk.meta.id = GetLogId(reader);
  chunk.meta.configuration = GetConfiguration(reader);
  chunk.term = Term(reader.Varint());
  chunk.data = reader.Bytes();
  return chunk;
}

SnapshotChunkReply GetSnapshotChunkReply(codec::Reader& reader) {
  SnapshotChunkReply reply;
  reply.region = RegionId(reader.Varint());
  reply.from = PeerId(reader.Varint());
  reply.to = PeerId(reader.Varint());
  reply.transfer = reader.Varint();
  reply.next = reader.Varint();
  reply.refused = reader.Fixed8() != 0;
  return reply;
}

// RebuildQuery and RebuildPermit have the same fields.
template <class Message>
std::string EncodeRebuild(MessageKind kind, const Message& message) {
  std::string out = BeginMessage(kind);
  codec::PutVarint(&out, message.region.value());
  codec::PutVarint(&out, message.peer.value());
  codec::PutVarint(&out, message.number);
  return out;
}

template <class Message>
Message GetRebuild(codec::Reader& reader) {
  Message message;
  message.region = RegionId(reader.Varint());
  message.peer = PeerId(reader.Varint());
  message.number = reader.Varint();
  return message;
}

StoreHeartbeat GetStoreHeartbeat(codec::Reader& reader, bool has_support) {
  StoreHeartbeat heartbeat{.incarnation = reader.Varint(),
                           .replica_failures = reader.Varint(),
                           .number = reader.Varint()};
  if (has_support) {
    heartbeat.support = Support{
        .incarnation = reader.Varint(), .number = reader.Varint(), .epoch = reader.Varint()};
  }
  return heartbeat;
}

bool IsKnown(raft::MessageType type) {
  return type >= raft::MessageType::kPreVote && type <= raft::MessageType::kReadIndexReply;
}

}  // namespace

void AppendConfiguration(std::string* out, const raft::Configuration& configuration) {
  PutPeers(out, configuration.voters);
  PutPeers(out, configuration.outgoing);
  PutPeers(out, configuration.learners);
  PutPeers(out, configuration.learners_next);
  codec::PutFixed8(out, configuration.auto_leave ? 1 : 0);
}

std::string Encode(const RaftEnvelope& envelope) {
  return Encode(envelope.region, envelope.message, envelope.promise_epoch);
}

std::string Encode(RegionId region, const raft::Message& message, std::uint64_t promise_epoch) {
  std::string out =
      BeginMessage(promise_epoch == 0 ? MessageKind::kRaft : MessageKind::kRaftWithPromise);
  std::size_t bytes = 64;
  for (const Entry& entry : message.slice.entries) bytes += entry.size_bytes();
  out.reserve(bytes);
  codec::PutVarint(&out, region.value());
  if (promise_epoch != 0) codec::PutVarint(&out, promise_epoch);
  PutRaftMessage(&out, message);
  return out;
}

std::string Encode(const LeasePromiseQuery& query) {
  std::string out = BeginMessage(MessageKind::kLeasePromiseQuery);
  codec::PutVarint(&out, query.region.value());
  codec::PutVarint(&out, query.term.value());
  codec::PutFixed8(&out, query.is_over ? 1 : 0);
  return out;
}

std::string Encode(const SnapshotChunk& chunk) {
  std::string out = BeginMessage(MessageKind::kSnapshotChunk);
  out.reserve(chunk.data.size() + 128);
  codec::PutVarint(&out, chunk.region.value());
  codec::PutVarint(&out, chunk.from.value());
  codec::PutVarint(&out, chunk.to.value());
  codec::PutVarint(&out, chunk.transfer);
  codec::PutVarint(&out, chunk.number);
  codec::PutVarint(&out, chunk.acknowledged);
  codec::PutFixed8(&out, chunk.last ? 1 : 0);
  PutLogId(&out, chunk.meta.id);
  AppendConfiguration(&out, chunk.meta.configuration);
  codec::PutVarint(&out, chunk.term.value());
  codec::PutBytes(&out, chunk.data);
  return out;
}

std::string Encode(const SnapshotChunkReply& reply) {
  std::string out = BeginMessage(MessageKind::kSnapshotChunkReply);
  codec::PutVarint(&out, reply.region.value());
  codec::PutVarint(&out, reply.from.value());
  codec::PutVarint(&out, reply.to.value());
  codec::PutVarint(&out, reply.transfer);
  codec::PutVarint(&out, reply.next);
  codec::PutFixed8(&out, reply.refused ? 1 : 0);
  return out;
}

std::string Encode(const MembershipQuery& query) {
  std::string out = BeginMessage(MessageKind::kMembershipQuery);
  codec::PutVarint(&out, query.region.value());
  codec::PutVarint(&out, query.peer.value());
  return out;
}

std::string Encode(const MembershipUpdate& update) {
  std::string out = BeginMessage(MessageKind::kMembershipUpdate);
  codec::PutVarint(&out, update.to.value());
  codec::PutBytes(&out, EncodeRegion(update.region));
  return out;
}

std::string Encode(const RebuildQuery& query) {
  return EncodeRebuild(MessageKind::kRebuildQuery, query);
}

std::string Encode(const RebuildPermit& permit) {
  return EncodeRebuild(MessageKind::kRebuildPermit, permit);
}

std::string Encode(const Datagram& datagram) {
  std::string out = BeginMessage(MessageKind::kDatagram);
  codec::PutFixed8(&out, datagram.channel);
  codec::PutBytes(&out, datagram.payload);
  return out;
}

std::string Encode(const StoreHeartbeat& heartbeat) {
  std::string out = BeginMessage(heartbeat.support ? MessageKind::kStoreHeartbeatWithSupport
                                                   : MessageKind::kStoreHeartbeat);
  codec::PutVarint(&out, heartbeat.incarnation);
  codec::PutVarint(&out, heartbeat.replica_failures);
  codec::PutVarint(&out, heartbeat.number);
  if (!heartbeat.support) return out;
  codec::PutVarint(&out, heartbeat.support->incarnation);
  codec::PutVarint(&out, heartbeat.support->number);
  codec::PutVarint(&out, heartbeat.support->epoch);
  return out;
}

Result<PeerMessage> DecodePeerMessage(std::string_view bytes, LogMemory* memory) {
  codec::Reader reader(bytes);
  const std::uint8_t kind = reader.Fixed8();
  PeerMessage message;
  switch (static_cast<MessageKind>(kind)) {
    case MessageKind::kRaft:
    case MessageKind::kRaftWithPromise: {
      RaftEnvelope envelope;
      envelope.region = RegionId(reader.Varint());
      if (static_cast<MessageKind>(kind) != MessageKind::kRaft)
        envelope.promise_epoch = reader.Varint();
      envelope.message = GetRaftMessage(reader, memory);
      if (!IsKnown(envelope.message.type) || !envelope.message.slice.Validate()) {
        return Status(Code::kCorruption, "peer message: malformed Raft message");
      }
      message = std::move(envelope);
      break;
    }
    case MessageKind::kSnapshotChunk: message = GetSnapshotChunk(reader); break;
    case MessageKind::kSnapshotChunkReply: message = GetSnapshotChunkReply(reader); break;
    case MessageKind::kMembershipQuery: {
      MembershipQuery query;
      query.region = RegionId(reader.Varint());
      query.peer = PeerId(reader.Varint());
      message = query;
      break;
    }
    case MessageKind::kMembershipUpdate: {
      MembershipUpdate update;
      update.to = PeerId(reader.Varint());
      const std::string_view region = reader.Bytes();
      if (!reader.ok()) break;
      RUTILE_ASSIGN_OR_RETURN(update.region, DecodeRegion(region));
      message = std::move(update);
      break;
    }
    case MessageKind::kRebuildQuery: message = GetRebuild<RebuildQuery>(reader); break;
    case MessageKind::kRebuildPermit: message = GetRebuild<RebuildPermit>(reader); break;
    case MessageKind::kDatagram: {
      Datagram datagram;
      datagram.channel = reader.Fixed8();
      datagram.payload = reader.Bytes();
      message = std::move(datagram);
      break;
    }
    case MessageKind::kStoreHeartbeat:
      message = GetStoreHeartbeat(reader, /*has_support=*/false);
      break;
    case MessageKind::kStoreHeartbeatWithSupport:
      message = GetStoreHeartbeat(reader, /*has_support=*/true);
      break;
    case MessageKind::kLeasePromiseQuery:
      message = LeasePromiseQuery{.region = RegionId(reader.Varint()),
                                  .term = Term(reader.Varint()),
                                  .is_over = reader.Fixed8() != 0};
      break;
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
