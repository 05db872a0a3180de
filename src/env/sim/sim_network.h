#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/random.h"
#include "base/time.h"
#include "env/env.h"
#include "env/lane.h"
#include "env/sim/world.h"

namespace rutile::sim {

// The latency and faults of the link from one store to another.
struct LinkOptions {
  Duration min_delay = Microseconds(50);
  Duration max_delay = Microseconds(500);
  std::uint32_t loss_per_million = 0;
  std::uint32_t duplicate_per_million = 0;
  // This fraction of the messages gets an extra delay of up to `max_tail`.
  std::uint32_t tail_per_million = 0;
  Duration max_tail = {};
  // If true, messages arrive in the order in which they were sent, as on one TCP connection.
  // Otherwise their delays are independent.
  bool in_order = true;
  std::size_t max_queued_bytes = std::size_t{64} << 20;  // Messages beyond this are dropped.
  // If positive, every message is delivered a second time this much later, in the same order.
  Duration echo = {};
  // The bandwidth, or zero if it is unlimited. Ordinary and bulk messages wait in separate queues,
  // which share it equally, as two TCP connections would.
  std::uint64_t bytes_per_second = 0;
};

// The simulated network between the stores of a world. Links are one-way, so a partition can be
// asymmetric. The network must outlive its transports.
//
// Not thread-safe: it is used on the thread that runs the world.
class SimNetwork {
 public:
  explicit SimNetwork(World& world) : SimNetwork(world, LinkOptions()) {}
  SimNetwork(World& world, const LinkOptions& defaults);
  ~SimNetwork();
  SimNetwork(const SimNetwork&) = delete;
  SimNetwork& operator=(const SimNetwork&) = delete;

  // Returns the transport that receives the messages for `store` as long as it lives. A store has
  // at most one at a time. A message in flight outlives the sending process, and can reach the
  // receiver's next process.
  std::unique_ptr<Transport> NewTransport(StoreId store);

  void SetLink(StoreId from, StoreId to, const LinkOptions& options);
  void SetAllLinks(const LinkOptions& options);
  // Divides the messages among the lanes of a link with limited bandwidth.
  void SetLanes(ChooseLane lane_of) { lane_of_ = lane_of; }

  // Drops the link's messages in flight, and all later ones until Heal().
  void Cut(StoreId from, StoreId to);
  void Heal(StoreId from, StoreId to);
  // Cuts both directions between each store of `a` and each store of `b`.
  void Partition(const std::set<StoreId>& a, const std::set<StoreId>& b);
  void HealAll();

  // Buffers the link's arriving messages until Release(), which delivers them in one burst to the
  // process that is then running on the receiving store.
  void Hold(StoreId from, StoreId to);
  void Release(StoreId from, StoreId to);

  struct Counts {
    std::uint64_t sent = 0;
    std::uint64_t delivered = 0;  // This includes duplicates.
    std::uint64_t lost = 0;       // This counts losses from any cause.
  };
  const Counts& counts() const { return counts_; }

 private:
  class SimTransport;
  using Path = std::pair<StoreId, StoreId>;  // The sender and the receiver.
  struct InFlightMessage {
    std::shared_ptr<const std::string> message;
    std::uint64_t cuts = 0;  // The link's cut count when the message was sent.
  };
  // A message that waits for the bandwidth of its link.
  struct UnsentMessage {
    std::string message = {};
    Duration queued_at = {};  // It is in the future if the sending event has consumed time.
    std::size_t sent_bytes = 0;
  };
  struct Link {
    std::size_t queued_bytes = 0;
    Duration last_arrival = {};
    std::uint64_t cuts = 0;  // Counts the cuts. A message sent before the last one is lost.
    bool is_cut = false;
    bool is_held = false;
    std::vector<InFlightMessage> waiting = {};  // The messages that arrived during Hold().
    std::array<std::list<UnsentMessage>, kLanes> unsent = {};
    Duration bulk_time = {};  // See Transport::BulkTransferTime().
    bool is_sending = false;  // A packet of an unsent message occupies the link.
  };

  void Send(const Path& path, std::string message, bool is_bulk);
  // Sends the next packet of the link's queue `turn`, or else of the next one that has any.
  void SendPacket(const Path& path, std::size_t turn);
  void Propagate(const Path& path, std::string message);
  bool Happens(std::uint32_t per_million);
  void ScheduleDelivery(const Path& path, const std::shared_ptr<const std::string>& message);
  void Arrive(const Path& path, const InFlightMessage& arriving);
  const LinkOptions& OptionsOf(const Path& path) const;

  World& world_;
  SeededRandom random_;
  LinkOptions defaults_;
  std::map<Path, LinkOptions> options_;
  std::map<Path, Link> links_;
  std::map<StoreId, SimTransport*> transports_;
  Counts counts_;
  ChooseLane lane_of_ = [](std::string_view) { return Lane::kNormal; };
};

}  // namespace rutile::sim
