#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "store/liveness/store_link.h"

namespace rutile::store {

// The sender's liveness support for the receiver. It echoes the newest heartbeat that the sender
// has received from the receiver, and binds the sender to `epoch` for one timeout from that
// receipt.
struct Support {
  std::uint64_t incarnation = 0;  // The incarnation of the echoed heartbeat.
  std::uint64_t number = 0;       // Its number, or zero if the sender considers the receiver down.
  std::uint64_t epoch = 0;        // The support epoch, or zero if the sender promises nothing.

  friend bool operator==(const Support&, const Support&) = default;
};

// The periodic message by which a store shows that it is alive to the stores it shares regions
// with.
struct StoreHeartbeat {
  std::uint64_t incarnation = 0;  // Identifies the process. It is chosen at startup.
  // How many replicas have stopped taking part in their regions since the process started.
  std::uint64_t replica_failures = 0;
  std::uint64_t number = 0;             // Increases with each heartbeat, starting at 1.
  std::optional<Support> support = {};  // Absent unless Deps::may_support allows it.

  friend bool operator==(const StoreHeartbeat&, const StoreHeartbeat&) = default;
};

// Tracks which other stores are alive, on behalf of all regions, so that regions can hibernate.
//
// Each store sends one heartbeat per interval to every store it knows. A store that is not heard
// from for a timeout counts as down until it is heard from again. These heartbeats must reveal
// every failure that per-region heartbeats would:
//   - A heartbeat passes through every region executor before it is sent, so a store with a stuck
//     executor stops sending.
//   - A store that has restarted, or on which a replica has failed, is reported as down and then
//     up.
//
// Reordered and duplicate heartbeats are ignored, and so are those of a former incarnation while
// the current one is alive. Incarnations are not ordered, so a delayed heartbeat from an unknown
// incarnation is mistaken for a restart. When that incarnation times out, the one that is still
// sending becomes current again.
//
// Thread-safe. Timers and callbacks run on the region executors.
class StoreLiveness {
 public:
  struct Options {
    Duration interval = Milliseconds(100);
    Duration timeout = Milliseconds(900);
  };
  struct Deps {
    const Clock& clock;
    std::vector<Executor*> executors = {};  // All region executors, at least one.
    std::function<void(StoreId to, const StoreHeartbeat& heartbeat)> send = {};
    // Reports that a store has gone down or come up. It runs on the first executor, in the order of
    // the events.
    std::function<void(StoreId store, bool live)> on_change = {};
    // Returns whether all stores can decode heartbeats with support. Null means that they can.
    std::function<bool()> may_support = {};
  };

  // `incarnation` must differ from that of every earlier process of this store.
  StoreLiveness(const Options& options, Deps deps, std::uint64_t incarnation);

  // Starts sending heartbeats until Stop(). Call it once. The executors must be shut down before
  // this object is destroyed.
  void Start();

  // --- Any thread.

  // Stops sending heartbeats.
  void Stop();
  // Sends heartbeats to `store` from now on. A store that sends a heartbeat is added automatically.
  void AddStore(StoreId store);
  void OnHeartbeat(StoreId from, const StoreHeartbeat& heartbeat);
  // Records that a replica on this store has stopped taking part in its region. Other stores then
  // see this store go down and come up, which wakes their hibernated replicas.
  void RecordReplicaFailure();
  // Ends all support epochs. Call this before a replica on this store forgets its lease promise.
  void WithdrawSupport();
  // Returns the link to `store`, which lives as long as this object.
  const StoreLink& LinkTo(StoreId store);
  // Returns how many times any store has gone down or come up.
  std::uint64_t changes() const { return change_count_.load(std::memory_order_acquire); }
  bool IsLive(StoreId store) const;
  // Returns when a store that has gone down was last heard from. Returns nullopt if it is live or
  // was never heard from.
  std::optional<Instant> SilentSince(StoreId store) const;

 private:
  struct RemoteStore {
    StoreHeartbeat latest = {};  // The newest accepted heartbeat.
    Instant received_at = {};    // When it arrived.
    StoreLink::State state = {};
    StoreLink link = {};  // A copy of `state` for other threads.
    // The newest heartbeat of each earlier incarnation, whose messages may still be in flight.
    std::vector<StoreHeartbeat> former_incarnations = {};
  };

  // Returns true, and stores `heartbeat` as the latest, unless it is stale.
  static bool Accept(RemoteStore& remote, const StoreHeartbeat& heartbeat);
  // Passes through the executors from `position` on, then sends the heartbeats and schedules the
  // next round.
  void VisitExecutor(std::size_t position);
  void Send();
  void DetectDownStores();
  // Posts a task that passes `pending_changes_` to Deps::on_change.
  void NotifyChanges();
  void RecordChange(StoreId store, RemoteStore& remote, bool live) REQUIRES(mutex_);
  // Ends this store's support for `remote`, which stays binding for one timeout after its last
  // heartbeat.
  void EndEpoch(RemoteStore& remote) const;
  void UpdateSupport(RemoteStore& remote, const std::optional<Support>& support) REQUIRES(mutex_);

  const Options options_;
  const Deps deps_;

  mutable Mutex mutex_;
  StoreHeartbeat own_ GUARDED_BY(mutex_);  // The last heartbeat that was sent, without support.
  // The send times of the last heartbeats, indexed by their number modulo the size.
  std::array<Instant, 16> sent_at_ GUARDED_BY(mutex_) = {};
  // The last support epoch that was begun. It starts from the incarnation, so that it differs from
  // the epochs of earlier processes.
  std::uint64_t last_epoch_ GUARDED_BY(mutex_);
  std::atomic<std::uint64_t> change_count_ = 0;  // Written only under `mutex_`.
  std::map<StoreId, RemoteStore> remotes_ GUARDED_BY(mutex_);
  std::set<StoreId> recipients_ GUARDED_BY(mutex_);
  bool stopped_ GUARDED_BY(mutex_) = false;
  Instant checked_at_ GUARDED_BY(mutex_);  // When DetectDownStores() last ran.
  // The (store, is live) events that are not reported yet.
  std::vector<std::pair<StoreId, bool>> pending_changes_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
