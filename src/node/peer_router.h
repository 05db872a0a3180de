#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "env/lane.h"
#include "placement/cluster/membership.h"

namespace rutile::node {

// Routes messages between stores around a broken link, through a third node: the proxy.
//
// The receiver decides, because only it knows what arrives. If B hears nothing from A for a second,
// it sends A a request through a node C that it does hear. C passes the request on only if it hears
// A, so its arrival proves that the path A, C, B works. A uses this detour while B repeats the
// request, and keeps probing the direct link. docs/internals/broken-links.md has the details.
//
// Thread-safe. On a working link, it takes no lock and copies nothing.
class PeerRouter final : public Transport {
 public:
  // The router's own messages are datagrams of this channel, which earlier releases drop.
  static constexpr std::uint8_t kChannel = 20;

  struct Options {
    StoreId self = {};
    std::uint64_t process = 0;  // A random id of this process.
    // The inner transport checks only the proxy, so the router repeats its checks for the origin.
    // See rpc::PeerTransportOptions.
    Duration election_timeout = {};
    std::function<void(StoreId, Duration)> on_election_timeout = [](StoreId, Duration) {};
    std::function<std::string()> introduction = [] { return std::string(); };
    std::function<bool(StoreId, std::string_view introduction)> admit =
        [](StoreId, std::string_view) { return true; };
  };

  // After the router is destroyed, `inner` must deliver no message and `executor` run no task.
  PeerRouter(Options options, Transport& inner, Executor& executor)
      : options_(std::move(options)), inner_(inner), executor_(executor) {}

  // Replaces the nodes whose links are watched. Messages to other stores are always sent directly.
  void SetMembers(const std::vector<placement::Member>& members);
  // Returns the proxy's address if the link to the node at `address` is broken in any direction.
  std::optional<std::string> FindProxy(std::string_view address) const;
  // Reports the nodes that have reached this one only through a proxy for several seconds.
  std::vector<Problem> Problems() const;
  // While the node is starting, any detour is a problem that keeps it from becoming ready, and so
  // is a silent link until it has had time to get one. Otherwise the proxy could be the next node
  // to be stopped.
  void SetStarting(bool is_starting) { is_starting_ = is_starting; }

  // Like store::LaneOf(), but judges a forwarded message by its content.
  static Lane LaneOf(std::string_view message);

  void Start(Receiver receiver) override;
  void Send(StoreId to, std::string message) override;
  void SendBulk(StoreId to, std::string message) override;
  Duration BulkTransferTime(StoreId to) const override;

 private:
  enum class Kind : std::uint8_t;
  struct Packet;
  // The links to and from one store. Times are in ticks, so a pause of this process does not make
  // the others seem silent.
  struct Link {
    // These are read without the lock. The first two are constant once the link is in a bucket.
    StoreId store = {};
    Link* next_in_bucket = nullptr;
    std::atomic<bool> has_sent = false;      // A message has left directly since the last tick.
    std::atomic<bool> has_received = false;  // A message has arrived directly since then.
    std::atomic<StoreId> outbound_proxy = StoreId();  // Zero means none.
    // The bulk transfer time from the proxy to the store, as the proxy has last reported it.
    std::atomic<Duration> second_hop_time = Duration();

    bool was_ever_heard = false;
    std::uint64_t heard_at = 0;      // When the last direct message arrived.
    std::uint64_t requested_at = 0;  // When the store last asked for a detour.
    StoreId inbound_proxy = {};      // The store has accepted a detour through this one.
    std::uint64_t first_accepted_at = 0;
    std::uint64_t accepted_at = 0;
    // The store's process whose forwarded messages are delivered, and its election timeout.
    std::optional<std::uint64_t> admitted = {};
    Duration election_timeout = {};
  };
  using Outbox = std::vector<std::pair<StoreId, std::string>>;

  Link* FindLink(StoreId store) const;
  std::string EncodePacket(Kind kind, StoreId target, std::string_view body = {}) const;
  // Returns the next hop to `to`. If that is a proxy, `message` is wrapped in a packet of `kind`.
  StoreId NextHop(Kind kind, StoreId to, std::string* message);
  void OnPacket(StoreId from, std::string_view bytes);
  void Forward(const Packet& packet, std::string_view bytes);
  void OnRequest(StoreId from, Link& origin);
  void OnAccept(StoreId from, Link& origin, const Packet& packet);
  void OnProgress(StoreId from, const Packet& packet);
  void Deliver(const Link& origin, const Packet& packet);
  void Tick();
  // Requests, renews or ends the detour from `link`'s store. `heard` has the possible proxies.
  void TickInbound(Link& link, const std::vector<StoreId>& heard, Outbox* outbox) REQUIRES(mutex_);
  bool IsHeard(const Link& link) const REQUIRES(mutex_);
  // Returns whether it is too early to tell if the store is down or needs a detour.
  bool IsUndecided(const Link& link) const REQUIRES(mutex_);
  std::string NameOf(StoreId store) const REQUIRES(mutex_);

  const Options options_;
  Transport& inner_;
  Executor& executor_;
  Receiver receiver_;  // It is constant after Start().
  // A hash table over `links_` that only grows, so readers need no lock.
  std::array<std::atomic<Link*>, 61> buckets_ = {};

  mutable Mutex mutex_;
  std::map<StoreId, Link> links_ GUARDED_BY(mutex_);
  std::map<StoreId, placement::Member> members_ GUARDED_BY(mutex_);  // Each has a link.
  std::uint64_t ticks_ GUARDED_BY(mutex_) = 0;
  std::atomic<bool> is_starting_ = false;
};

}  // namespace rutile::node
