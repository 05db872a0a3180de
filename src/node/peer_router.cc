#include "node/peer_router.h"

#include <fmt/core.h>

#include "base/diagnostics/probe.h"
#include "codec/fields.h"
#include "node/health/health.h"
#include "store/message_lane.h"

namespace rutile::node {
namespace {

constexpr Duration kRouterTick = Milliseconds(250);
// A link, a request and its acceptance all lapse after this many ticks without a message.
constexpr std::uint64_t kLapseTicks = 4;
// A shorter detour is not reported, because one can occur while a restarted node reconnects.
constexpr std::uint64_t kReportDetourTicks = 12;
// Every packet begins like an encoded store::Datagram of the router's channel.
constexpr std::string_view kPacketPrefix = "\x04\x14";
static_assert(kPacketPrefix[1] == PeerRouter::kChannel);

// Reading first keeps the cache line shared among the threads that send and receive.
void MarkActive(std::atomic<bool>& flag) {
  if (!flag.load(std::memory_order_relaxed)) flag.store(true, std::memory_order_relaxed);
}

}  // namespace

// The numbers are sent between nodes; see docs/internals/formats/peer-message.md.
enum class PeerRouter::Kind : std::uint8_t {
  kProbe = 1,
  kRequest = 2,  // It asks the target to send on the path by which the request has come.
  kAccept = 3,
  kMessage = 4,
  kBulkMessage = 5,
  kProgress = 6,  // A proxy reports its bulk transfer time to a store.
};

struct PeerRouter::Packet {
  Kind kind = Kind::kProbe;
  StoreId origin = {};
  StoreId target = {};
  std::uint64_t process = 0;
  std::string_view body = {};
};

void PeerRouter::SetMembers(const std::vector<placement::Member>& members) {
  MutexLock lock(mutex_);
  members_.clear();
  for (const placement::Member& member : members) {
    members_[member.store] = member;
    if (links_.contains(member.store)) continue;
    std::atomic<Link*>& bucket = buckets_[member.store.value() % buckets_.size()];
    Link& link = links_[member.store];
    link.store = member.store;
    link.next_in_bucket = bucket;
    link.heard_at = ticks_;
    bucket = &link;
  }
}

PeerRouter::Link* PeerRouter::FindLink(StoreId store) const {
  Link* link = buckets_[store.value() % buckets_.size()];
  while (link != nullptr && link->store != store) link = link->next_in_bucket;
  return link;
}

// --- Sending.

std::string PeerRouter::EncodePacket(Kind kind, StoreId target, std::string_view body) const {
  const std::string header = codec::EncodeFields(kind, options_.self, target, options_.process);
  std::string bytes(kPacketPrefix);
  codec::PutVarint(&bytes, header.size() + body.size());
  bytes.append(header).append(body);
  return bytes;
}

StoreId PeerRouter::NextHop(Kind kind, StoreId to, std::string* message) {
  Link* const link = FindLink(to);
  if (link == nullptr) return to;
  if (const StoreId proxy = link->outbound_proxy; proxy != StoreId()) {
    *message = EncodePacket(kind, to, *message);
    return proxy;
  }
  MarkActive(link->has_sent);
  return to;
}

Lane PeerRouter::LaneOf(std::string_view message) {
  if (!message.starts_with(kPacketPrefix)) return store::LaneOf(message);
  codec::FieldReader reader(codec::Reader(message.substr(kPacketPrefix.size())).Bytes());
  Packet packet;
  reader(packet.kind, packet.origin, packet.target, packet.process);
  return packet.kind == Kind::kMessage ? store::LaneOf(reader.rest()) : Lane::kUrgent;
}

void PeerRouter::Send(StoreId to, std::string message) {
  const StoreId hop = NextHop(Kind::kMessage, to, &message);
  inner_.Send(hop, std::move(message));
}

void PeerRouter::SendBulk(StoreId to, std::string message) {
  const StoreId hop = NextHop(Kind::kBulkMessage, to, &message);
  inner_.SendBulk(hop, std::move(message));
}

Duration PeerRouter::BulkTransferTime(StoreId to) const {
  const Link* const link = FindLink(to);
  const StoreId proxy = link == nullptr ? StoreId() : link->outbound_proxy.load();
  if (link == nullptr || proxy == StoreId()) return inner_.BulkTransferTime(to);
  return inner_.BulkTransferTime(proxy) + link->second_hop_time.load();
}

// --- Receiving.

void PeerRouter::Start(Receiver receiver) {
  receiver_ = std::move(receiver);
  inner_.Start([this](StoreId from, std::string_view bytes) {
    if (Link* const link = FindLink(from)) MarkActive(link->has_received);
    bytes.starts_with(kPacketPrefix) ? OnPacket(from, bytes) : receiver_(from, bytes);
  });
  executor_.PostAfter(kRouterTick, [this] { Tick(); });
}

void PeerRouter::OnPacket(StoreId from, std::string_view bytes) {
  codec::Reader datagram(bytes.substr(kPacketPrefix.size()));
  codec::FieldReader reader(datagram.Bytes());
  Packet packet;
  reader(packet.kind, packet.origin, packet.target, packet.process);
  if (!datagram.Done() || !reader.ok()) return;
  packet.body = reader.rest();
  if (packet.target != options_.self) {
    // A packet is forwarded at most once, so it cannot loop.
    if (packet.origin == from) Forward(packet, bytes);
    return;
  }
  Link* const origin = FindLink(packet.origin);
  if (origin == nullptr) return;
  switch (packet.kind) {
    case Kind::kProbe: return;
    case Kind::kRequest: return OnRequest(from, *origin);
    case Kind::kAccept: return OnAccept(from, *origin, packet);
    case Kind::kProgress: return OnProgress(from, packet);
    case Kind::kMessage:
    case Kind::kBulkMessage: return Deliver(*origin, packet);
  }
}

void PeerRouter::Forward(const Packet& packet, std::string_view bytes) {
  const Link* const target = FindLink(packet.target);
  if (target == nullptr) return;
  if (packet.kind == Kind::kBulkMessage) return inner_.SendBulk(packet.target, std::string(bytes));
  if (packet.kind == Kind::kRequest) {
    MutexLock lock(mutex_);
    if (!IsHeard(*target)) return;
  }
  inner_.Send(packet.target, std::string(bytes));
  if (packet.kind != Kind::kRequest) return;
  // A request passes at every tick of a detour, so the reports need no timer.
  if (const auto millis = ToMilliseconds(inner_.BulkTransferTime(packet.origin)); millis > 0) {
    const std::string body = codec::EncodeFields(packet.origin, static_cast<std::uint32_t>(millis));
    inner_.Send(packet.target, EncodePacket(Kind::kProgress, packet.target, body));
  }
}

void PeerRouter::OnProgress(StoreId from, const Packet& packet) {
  StoreId store = {};
  std::uint32_t millis = 0;
  if (!codec::DecodeFields(packet.body, store, millis)) return;
  Link* const link = FindLink(store);
  if (link != nullptr && link->outbound_proxy.load() == from)
    link->second_hop_time = Milliseconds(millis);
}

void PeerRouter::OnRequest(StoreId from, Link& origin) {
  const bool is_direct = from == origin.store;
  // The acceptance must precede the first forwarded message, which would be dropped otherwise.
  if (!is_direct) {
    const std::string body =
        codec::EncodeFields(ToMilliseconds(options_.election_timeout), options_.introduction());
    inner_.Send(from, EncodePacket(Kind::kAccept, origin.store, body));
  }
  MutexLock lock(mutex_);
  origin.outbound_proxy = is_direct ? StoreId() : from;
  origin.requested_at = ticks_;
}

void PeerRouter::OnAccept(StoreId from, Link& origin, const Packet& packet) {
  std::uint32_t timeout_ms = 0;
  std::string introduction;
  if (!codec::DecodeFields(packet.body, timeout_ms, introduction)) return;
  if (!options_.admit(origin.store, introduction)) return;
  MutexLock lock(mutex_);
  origin.admitted = packet.process;
  origin.election_timeout = Milliseconds(timeout_ms);
  if (origin.inbound_proxy == StoreId()) {
    RUTILE_SOMETIMES(true, "node: messages take a detour around a broken link");
    origin.inbound_proxy = from;
    origin.first_accepted_at = ticks_;
  }
  if (origin.inbound_proxy == from) origin.accepted_at = ticks_;
}

void PeerRouter::Deliver(const Link& origin, const Packet& packet) {
  Duration election_timeout = {};
  {
    MutexLock lock(mutex_);
    if (origin.admitted != packet.process) return;
    election_timeout = origin.election_timeout;
  }
  options_.on_election_timeout(origin.store, election_timeout);
  receiver_(origin.store, packet.body);
}

// --- Watching the links.

bool PeerRouter::IsHeard(const Link& link) const { return ticks_ - link.heard_at < kLapseTicks; }

bool PeerRouter::IsUndecided(const Link& link) const {
  return link.store != options_.self && !link.was_ever_heard && !link.has_received &&
         link.inbound_proxy == StoreId() && ticks_ - link.heard_at < 2 * kLapseTicks;
}

void PeerRouter::Tick() {
  executor_.PostAfter(kRouterTick, [this] { Tick(); });
  Outbox outbox;
  {
    MutexLock lock(mutex_);
    ++ticks_;
    std::vector<Link*> watched;
    std::vector<StoreId> heard;
    for (auto& [store, link] : links_) {
      if (ticks_ - link.requested_at > kLapseTicks) link.outbound_proxy = StoreId();
      if (ticks_ - link.accepted_at > kLapseTicks) link.inbound_proxy = StoreId();
      if (store == options_.self || !members_.contains(store)) continue;
      watched.push_back(&link);
      if (link.has_received.exchange(false)) {
        link.heard_at = ticks_;
        link.was_ever_heard = true;
      }
      if (IsHeard(link)) heard.push_back(store);
      if (link.has_sent.exchange(false)) continue;
      outbox.emplace_back(store, EncodePacket(Kind::kProbe, store));
    }
    for (Link* const link : watched) TickInbound(*link, heard, &outbox);
  }
  for (auto& [to, bytes] : outbox) inner_.Send(to, std::move(bytes));
}

void PeerRouter::TickInbound(Link& link, const std::vector<StoreId>& heard, Outbox* outbox) {
  StoreId hop = link.inbound_proxy;
  if (IsHeard(link)) {
    if (std::exchange(link.inbound_proxy, StoreId()) == StoreId()) return;
    hop = link.store;
  } else if (hop == StoreId()) {
    if (heard.empty()) return;
    hop = heard[(ticks_ + link.store.value()) % heard.size()];
  }
  outbox->emplace_back(hop, EncodePacket(Kind::kRequest, link.store));
}

// --- Queries.

std::optional<std::string> PeerRouter::FindProxy(std::string_view address) const {
  MutexLock lock(mutex_);
  for (const auto& [store, member] : members_) {
    if (member.address != address) continue;
    const Link& link = links_.at(store);
    for (const StoreId proxy : {link.outbound_proxy.load(), link.inbound_proxy}) {
      if (members_.contains(proxy)) return members_.at(proxy).address;
    }
  }
  return std::nullopt;
}

std::string PeerRouter::NameOf(StoreId store) const {
  return members_.contains(store) ? members_.at(store).name : ToString(store);
}

std::vector<Problem> PeerRouter::Problems() const {
  std::vector<Problem> problems;
  MutexLock lock(mutex_);
  for (const auto& [store, link] : links_) {
    if (is_starting_ && members_.contains(store) && IsUndecided(link)) {
      problems.push_back({.kind = problem_kind::kNodeStarting,
                          .severity = Problem::Severity::kNotReady,
                          .what = fmt::format("node {} has not heard from {} yet",
                                              NameOf(options_.self), NameOf(store)),
                          .action = "wait a few seconds"});
    }
    if (link.inbound_proxy == StoreId()) continue;
    if (!members_.contains(store) || !members_.contains(link.inbound_proxy)) continue;
    if (!is_starting_ && ticks_ - link.first_accepted_at < kReportDetourTicks) continue;
    problems.push_back(
        {.kind = problem_kind::kLinkDown,
         .severity = is_starting_ ? Problem::Severity::kNotReady : Problem::Severity::kUnhealthy,
         .what =
             fmt::format("node {} receives nothing from {} directly, so {} forwards its messages",
                         NameOf(options_.self), NameOf(store), NameOf(link.inbound_proxy)),
         .action = "check firewalls, DNS and certificates between them; their logs say why",
         .store = store});
  }
  return problems;
}

}  // namespace rutile::node
