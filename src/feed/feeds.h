#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "base/strong_id.h"
#include "base/time.h"
#include "env/env.h"
#include "feed/events.h"
#include "kv/timestamp/max_timestamp_sync.h"

namespace rutile::kv {
class ChangeTaps;
class TimestampedWrites;
}  // namespace rutile::kv

namespace rutile::txn {
class StatusCache;
}  // namespace rutile::txn

namespace rutile::feed {

using ConsumerId = StrongId<struct ConsumerTag>;

// Carries the events of one consumer, such as a gRPC stream. It is called on the feed executor.
class Sink {
 public:
  virtual ~Sink() = default;
  // Sends `events` in order. They hold about a megabyte at most, or one larger row. No more are
  // delivered until Feeds::OnDrained() is called.
  virtual void Deliver(std::vector<Event> events) = 0;
  // Disconnects the consumer. `events` are its last, and end all of its registrations.
  virtual void Disconnect(std::vector<Event> events, Status reason) = 0;
};

struct Options {
  // The memory for all queued changes and registrations. Above it, the consumer that holds the most
  // loses its busiest registrations, or is disconnected.
  std::size_t memory_bytes = std::size_t{256} << 20;
  // The time between resolved timestamps of idle regions, and of those that change.
  Duration idle_interval = Seconds(1);
  Duration busy_interval = Milliseconds(10);
  // A registration ends if no leader has confirmed its replica for this long.
  Duration leader_timeout = Seconds(10);
  // It also ends if its replica needs longer than this to apply what the leader has confirmed.
  Duration max_follower_lag = Seconds(3);
  // Registrations outlast an outage of the TSO of this length. After that, they try another node.
  Duration tso_timeout = Seconds(60);
  // A consumer is disconnected if it reads nothing for this long, because its scans keep old data.
  Duration stall_timeout = Seconds(600);
  // With more locks, the resolved timestamp of a region advances only by periodic scans.
  std::size_t max_tracked_locks = 65'536;
  std::size_t batch_bytes = std::size_t{1} << 20;
};

// The state of the feeds of a node. It is at most about a second old.
struct Statistics {
  struct Consumer {
    ConsumerId id = {};
    std::string name = {};  // As given to Feeds::Connect().
    std::size_t registrations = 0;
    std::size_t scans = 0;  // The registrations that are not initialized yet.
    std::size_t queued_bytes = 0;
    std::uint64_t rows = 0;  // The number delivered so far.
    // The lowest resolved timestamp that it has been handed, or the lowest checkpoint. It is zero
    // if no registration has timestamps.
    mvcc::Timestamp resolved_ts = {};
    Duration lag = {};  // How far `resolved_ts` is behind the TSO.
  };
  std::vector<Consumer> consumers = {};
  std::size_t regions = 0;  // The number of watched regions.
  // The transactional keys of the regions that locks have been holding back for a few seconds.
  std::vector<KeyRange> locked_ranges = {};
  std::size_t memory_bytes = 0;
  std::size_t memory_limit_bytes = 0;
  // The remaining fields count since the node started.
  std::uint64_t rows = 0;
  std::uint64_t bytes = 0;
  std::uint64_t scans = 0;
  std::uint64_t disconnects = 0;  // Consumers that were too slow.
  std::uint64_t late_rows = 0;    // Commits below a resolved timestamp that had been sent.
};

// The change feeds of one store. See docs/internals/change-feeds.md.
//
// A consumer registers for a key range of a region, on any replica. It gets the commits above its
// checkpoint from an engine snapshot, later ones as they are applied, and resolved timestamps.
//
// Thread-safe. Calls only post to the feed executor, so they take effect in order. Destroy the
// object after that executor has stopped.
class Feeds {
 public:
  // Everything that is referenced outlives the object.
  struct Deps {
    store::RegionAccess& store;
    engine::KvEngine& engine;
    kv::ChangeTaps& taps;
    txn::ConcurrencyManager& concurrency;
    const txn::StatusCache& statuses;
    const kv::TimestampedWrites& timestamped_writes;
    Executor& executor;  // Its tasks may block on engine reads.
    Logger& logger;
    kv::TimestampSource timestamps;
    std::function<mvcc::Timestamp()> safe_point;  // Returns the cluster's GC safe point.
    std::function<bool()> is_supported;           // Says whether the cluster version has feeds.
    std::function<bool()> keeps_raw_history;
    std::function<std::uint64_t()> now_seconds;  // The time by which raw values expire.
    bool are_raw_keys_encoded = false;           // This is the case in API V2.
    TaskPool* reads = nullptr;  // If it is set, it reads ahead of a feed that misses the caches.
  };

  Feeds(const Options& options, Deps deps);
  ~Feeds();
  Feeds(const Feeds&) = delete;
  Feeds& operator=(const Feeds&) = delete;

  // Adds a consumer. `name` describes it to operators, for example by its address.
  ConsumerId Connect(std::string name, std::shared_ptr<Sink> sink);
  // Removes a consumer and its registrations. Calls for an unknown consumer do nothing.
  void Close(ConsumerId consumer);
  void Register(ConsumerId consumer, Request request);
  // Ends a registration without an event, or all of `id.request` if the region is zero. Events that
  // are already queued may still arrive.
  void Deregister(ConsumerId consumer, RegistrationId id);
  // Resolves all of the consumer's regions at the busy interval for the next quarter of a second.
  void Expedite(ConsumerId consumer);
  // Reports that the sink has sent what it was given.
  void OnDrained(ConsumerId consumer);

  Statistics GetStatistics() const;

 private:
  class Impl;
  const std::shared_ptr<Impl> impl_;
};

}  // namespace rutile::feed
