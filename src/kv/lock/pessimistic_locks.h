#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/diagnostics/metrics.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "kv/lock/deadlock_leader.h"
#include "kv/lock/deadlock_report.h"
#include "kv/lock/lock_waits.h"
#include "kv/txn/txn_scheduler.h"
#include "store/region/region_error.h"
#include "store/region_access.h"
#include "txn/actions/pessimistic_lock.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// A request for pessimistic locks.
struct LockRequest {
  txn::PessimisticLockRequest lock = {};
  // How long to wait for keys that other transactions have locked. A negative value means not at
  // all, and zero means the default.
  std::int64_t wait_ms = 0;
  std::string tag = {};        // Reported in a deadlock's wait chain. See txn::WaitFor.
  bool is_first_lock = false;  // The transaction holds no lock, so it cannot be part of a deadlock.
};

// Executes pessimistic lock requests and manages their waits, like TiKV's lock manager.
//
// A request that finds a key locked waits until a command on this store releases the lock, and then
// tries again. As in TiKV, a waiter that is woken by the release takes the key only with
// `allow_lock_with_conflict`. Any other gets a write conflict, even if nothing was committed, and
// its client retries. A waiter whose wait times out gets the response that a new request would get.
// A request whose header has a time limit fails when that expires, whatever it is waiting for.
//
// A request that waits for an exclusive lock closes a shared lock to further holders.
//
// The waiters of a key are woken one at a time (see LockWaits). The woken one either takes the key,
// or its client retries the statement and comes back for it. The next one is woken when the key is
// released again, or if it is still unlocked after a delay. When this store loses leadership or the
// region changes, all waiters of the region try again and get the response that a new request would
// get.
//
// A request that would close a cycle of waits fails with txn::Deadlock. A cycle within this store
// is detected immediately. Others are detected by the leader of the placement group, to which all
// stores report their waits (see DeadlockDetectorLeader).
//
// No wakeup is lost: a waiter is queued while it holds the latches of its keys, and a command that
// releases one of them needs the same latch.
//
// Thread-safe.
class PessimisticLocks final : public store::StoreWatcher {
 public:
  struct Options {
    std::size_t max_waiters = 10'000;  // Beyond this, requests get ServerIsBusy.
    Duration default_wait = Seconds(1);
    Duration max_wait = Seconds(1);
    // How long a key is reserved for the retry of a waiter that was woken but did not take it.
    Duration wake_delay = Milliseconds(20);
    // The Raft group whose leader detects deadlocks across stores.
    RegionId detector_region = store::kPlacementRegion;
    // The time between full reports to that leader.
    Duration report_interval = Seconds(1);
    DeadlockDetectorLeader::Options detector = {};
    // Returns whether every store reads WaitFormat::kPerKey. If it is empty, they all do.
    std::function<bool()> has_waits_per_key = {};
  };
  using Reply = std::variant<txn::PessimisticLockOutcome, store::RegionError, Status>;
  using Done = UniqueFunction<void(Reply)>;

  // The requirements are those of TxnScheduler. The scheduler and the concurrency manager outlive
  // the object.
  PessimisticLocks(store::RegionAccess& store, TxnScheduler& scheduler,
                   txn::ConcurrencyManager& concurrency, Executor& executor,
                   const Options& options);

  // Locks the request's keys, which must already be validated. `done` runs exactly once.
  void Lock(const store::RequestHeader& header, LockRequest request, Done done);

  // A change to a lock that has waiters.
  struct LockChange {
    std::string key = {};
    KeyHolders holders = {};  // Empty if the lock was released.
  };
  // Returns the changes to locks with waiters in a command's write batch. Call it while the command
  // holds its latches. Pass the result to NotifyWaiters() after the batch is applied and before the
  // latches are released.
  std::vector<LockChange> FindLockChanges(const engine::WriteBatch& changes) const;
  void NotifyWaiters(const std::vector<LockChange>& lock_changes);
  // Wakes all waiters of the region. Call it after removing locks without holding their latches.
  void OnLocksRemoved(RegionId region);

  // Returns the number of waiting requests.
  std::size_t waiting() const;
  // Returns the durations of the waits that have ended.
  const Histogram& wait_time() const { return wait_time_; }
  // Describes one wait, for diagnostics. Waits() lists them in arrival order.
  struct WaitInfo {
    txn::WaitFor wait = {};
    Duration waited = {};
  };
  std::vector<WaitInfo> Waits() const;

  // These implement Store::Watcher.
  void OnRegionChanged(RegionId region) override;
  void OnDatagram(StoreId from, const store::Datagram& datagram) override;

 private:
  // The state on which a wait depends. While it is unchanged, this object sees every change to the
  // region's locks.
  struct LeaderState {
    Term term = {};
    bool is_leader = false;
    std::optional<store::RegionEpoch> epoch = {};
    std::uint64_t removals = 0;  // The value of `removals_`.

    friend bool operator==(const LeaderState&, const LeaderState&) = default;
  };
  // A request that has not been answered yet. Except where noted, its fields belong to the one task
  // that is currently processing it.
  struct Pending {
    const WaitId id;
    const store::RequestHeader header;
    LockRequest request;
    Done done;
    bool has_timer = false;  // Guarded by the mutex.
    // Guarded by the mutex. If it is set, the request tries once more and does not wait.
    bool has_timed_out = false;
    LeaderState leader_state = {};  // As of its last attempt.
    Instant since = {};             // Its arrival time.
    Instant queued_at = {};         // When its last wait began. Guarded by the mutex.
    // The transaction whose lock the request last waited for.
    txn::Timestamp blocker = {};
    // When the lock last changed hands during a wait. It is updated when a wait ends.
    std::optional<Instant> holder_changed_at = {};
  };
  using PendingPtr = std::shared_ptr<Pending>;
  // One attempt to lock the request's keys.
  struct Attempt {
    txn::PessimisticLockOutcome result = {};
    std::vector<LockChange> lock_changes = {};
    bool is_waiting = false;
    bool is_rejected = false;  // There are too many waiters.
  };

  // Runs an attempt on the scheduler. `woken_for` is the key whose release woke the request, or
  // empty.
  void Run(const PendingPtr& pending, std::string woken_for);
  void Respond(const PendingPtr& pending, Attempt& attempt, TxnScheduler::Completion completion);
  // Queues the request if the attempt was blocked by a lock and the request may wait.
  void EnqueueIfBlocked(const PendingPtr& pending, const LeaderState& leader_state,
                        Attempt* attempt);
  void OnTimeout(const PendingPtr& pending);
  // Retries the request if it is waiting.
  void Wake(WaitId id);
  void WakeNext(const std::string& key);
  // Wakes the next waiter of `key` after `wake_delay`, unless the key has been locked by then.
  void WakeNextAfterDelay(std::string key);
  // These dequeue a waiter and return it, or null if there is none.
  PendingPtr RemoveWaiter(WaitId id) REQUIRES(mutex_);
  PendingPtr TakeNext(const std::string& key) REQUIRES(mutex_);
  // Retries a dequeued request on the executor. It does nothing for null.
  void Resume(PendingPtr pending, std::string woken_for);
  // --- Deadlocks.

  // A request that must fail because its wait closes a cycle.
  struct Victim {
    PendingPtr pending = {};
    txn::Deadlock deadlock = {};
  };
  // These pass the holders of a key, and a new wait for it, to the reporter. A request that closes
  // a cycle is dequeued and added to `victims`.
  void RecordHolders(const std::string& key, const KeyHolders& holders,
                     std::vector<Victim>* victims) REQUIRES(mutex_);
  void RecordWait(WaitId id, const KeyHolders& holders, std::vector<Victim>* victims)
      REQUIRES(mutex_);
  // Returns the edge from a waiting request to its key.
  txn::WaitFor EdgeOf(WaitId id) const REQUIRES(mutex_);
  // Fails the victims with their deadlock errors, and schedules a report of the changed waits.
  void FailVictimsAndReport(std::vector<Victim> victims);
  void OnVerdicts(std::vector<DeadlockVerdict> verdicts);
  // Sends the changed waits, or all waits, to the deadlock detector leader.
  void Report(bool full);
  void OnReportTimer();

  LeaderState LeaderStateOf(RegionId region) const;
  Duration WaitTimeoutOf(const LockRequest& request) const;

  store::RegionAccess& store_;
  TxnScheduler& scheduler_;
  txn::ConcurrencyManager& concurrency_;
  Executor& executor_;
  const Options options_;
  std::atomic<std::uint64_t> removals_ = 0;  // The number of calls to OnLocksRemoved().
  Histogram wait_time_{Buckets::Latency()};

  mutable Mutex mutex_;
  LockWaits waits_ GUARDED_BY(mutex_);
  std::map<WaitId, PendingPtr> waiters_ GUARDED_BY(mutex_);  // It has the same ids as `waits_`.
  std::uint64_t last_id_ GUARDED_BY(mutex_) = 0;
  WaitReporter reporter_ GUARDED_BY(mutex_);
  bool is_report_scheduled_ GUARDED_BY(mutex_) = false;
  bool has_report_timer_ GUARDED_BY(mutex_) = false;  // The timer runs while there are waiters.
  DeadlockDetectorLeader detector_leader_;
};

}  // namespace rutile::kv
