#include "kv/lock/pessimistic_locks.h"

#include <farmhash.h>
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"
#include "store/busy_backoff.h"

namespace rutile::kv {
namespace {

// Returns the lock that the request would wait for, or null if it is not blocked.
const txn::KeyIsLocked* BlockingLock(const txn::Outcome& outcome) {
  return outcome.errors.empty() ? nullptr : std::get_if<txn::KeyIsLocked>(&outcome.errors.front());
}

// Returns whether the response says anything about the keys' values.
bool ReadsValues(const txn::PessimisticLockRequest& request) {
  return request.return_values || request.check_existence ||
         std::ranges::any_of(request.keys, &txn::PessimisticLockRequest::Key::must_not_exist);
}

// Returns the holders of the lock that blocked a request. If the request upgrades its own shared
// lock, it is changed to require that this lock still exists when the other holders are gone.
KeyHolders HoldersOf(const txn::KeyIsLocked& locked, txn::PessimisticLockRequest* request) {
  KeyHolders holders = KeyHolders::Of(locked.lock);
  if (locked.lock.upgrader != request->start_ts) return holders;
  holders.starts.push_back(request->start_ts);
  std::ranges::sort(holders.starts);
  for (auto& key : request->keys) {
    if (key.key == locked.key) key.must_hold_shared_lock = true;
  }
  return holders;
}

// Returns the response that makes a woken waiter's client retry its statement.
txn::PessimisticLockOutcome RetryAfterWait(const txn::PessimisticLockRequest& request,
                                           const std::string& key, txn::Timestamp blocker) {
  txn::PessimisticLockOutcome result;
  result.outcome.errors.emplace_back(
      txn::WriteConflict{.key = key,
                         .primary = request.primary,
                         .start_ts = request.start_ts,
                         .conflict_start_ts = blocker,
                         .reason = txn::WriteConflict::Reason::kPessimisticRetry});
  return result;
}

}  // namespace

PessimisticLocks::PessimisticLocks(store::RegionAccess& store, TxnScheduler& scheduler,
                                   txn::ConcurrencyManager& concurrency, Executor& executor,
                                   const Options& options)
    : store_(store),
      scheduler_(scheduler),
      concurrency_(concurrency),
      executor_(executor),
      options_(options),
      reporter_(store.id(), options.max_waiters,
                static_cast<std::uint64_t>(ToMilliseconds(store.clock().Now().time_since_epoch()))
                    << 20),
      detector_leader_(options.detector) {}

void PessimisticLocks::Lock(const store::RequestHeader& header, LockRequest request, Done done) {
  WaitId id;
  {
    MutexLock lock(mutex_);
    id = WaitId(++last_id_);
  }
  Run(std::make_shared<Pending>(Pending{.id = id,
                                        .header = header,
                                        .request = std::move(request),
                                        .done = std::move(done),
                                        .since = store_.clock().Now()}),
      "");
}

void PessimisticLocks::Run(const PendingPtr& pending, std::string woken_for) {
  const store::RequestHeader header = pending->header;
  if (header.context.has_deadline() && store_.clock().Now() >= header.context.deadline) {
    std::exchange(pending->done, {})(store::RegionError(store::DeadlineExceededError()));
    return WakeNextAfterDelay(std::move(woken_for));
  }
  if (RUTILE_BUGGIFY("buggify store: locks in memory are lost")) {
    scheduler_.memory_locks().Drop(header.region);
    OnLocksRemoved(header.region);
  }
  const auto attempt = std::make_shared<Attempt>();
  // Read this before the snapshot is taken, so that EnqueueIfBlocked() notices any later change.
  const LeaderState leader_state = LeaderStateOf(pending->header.region);
  scheduler_.Run(
      header, txn::KeysOf(pending->request.lock),
      [this, pending, attempt, leader_state,
       woken_for](mvcc::Reader& reader) -> Result<TxnScheduler::Plan> {
        // This read needs no check of memory locks, because writers wait for the latches.
        if (ReadsValues(pending->request.lock)) {
          concurrency_.RaiseMaxTs(pending->request.lock.for_update_ts);
        }
        RUTILE_ASSIGN_OR_RETURN(attempt->result,
                                txn::PessimisticLock(reader, pending->request.lock));
        if (!woken_for.empty() && !pending->request.lock.allow_lock_with_conflict &&
            attempt->result.outcome.errors.empty()) {
          attempt->result = RetryAfterWait(pending->request.lock, woken_for, pending->blocker);
        }
        EnqueueIfBlocked(pending, leader_state, attempt.get());
        // A shared lock is closed to new holders only if the request actually waits.
        engine::WriteBatch& changes =
            attempt->is_waiting ? attempt->result.closing : attempt->result.outcome.changes;
        attempt->lock_changes = FindLockChanges(changes);
        return TxnScheduler::Plan{.changes = std::exchange(changes, {}),
                                  .may_stay_in_memory = true};
      },
      [this, pending, attempt, woken_for](TxnScheduler::Completion completion) {
        if (!attempt->is_waiting) Respond(pending, *attempt, std::move(completion));
        WakeNextAfterDelay(woken_for);
      },
      {.finished = [this, attempt] { NotifyWaiters(attempt->lock_changes); },
       .reads_values = pending->request.lock.return_values});
}

void PessimisticLocks::WakeNextAfterDelay(std::string key) {
  if (key.empty()) return;
  executor_.PostAfter(options_.wake_delay, [this, key = std::move(key)] { WakeNext(key); });
}

void PessimisticLocks::Respond(const PendingPtr& pending, Attempt& attempt,
                               TxnScheduler::Completion completion) {
  Done done = std::move(pending->done);
  if (auto* error = std::get_if<store::RegionError>(&completion)) return done(std::move(*error));
  if (auto* status = std::get_if<Status>(&completion)) return done(std::move(*status));
  if (attempt.is_rejected) {
    return done(store::RegionError(store::ServerIsBusy{
        .reason = fmt::format("too many requests wait for locks: {}", options_.max_waiters),
        .backoff = store::kBusyBackoff}));
  }
  if (pending->holder_changed_at) {
    const Duration age = store_.clock().Now() - *pending->holder_changed_at;
    attempt.result.since_holder_changed_ms =
        static_cast<std::uint64_t>(std::max<std::int64_t>(1, ToMilliseconds(age)));
  }
  done(std::move(attempt.result));
}

void PessimisticLocks::EnqueueIfBlocked(const PendingPtr& pending, const LeaderState& leader_state,
                                        Attempt* attempt) {
  const txn::KeyIsLocked* locked = BlockingLock(attempt->result.outcome);
  if (locked == nullptr || pending->request.wait_ms < 0) return;
  const KeyHolders holders = HoldersOf(*locked, &pending->request.lock);
  bool needs_timer = false;
  std::vector<Victim> victims;
  {
    MutexLock lock(mutex_);
    if (pending->has_timed_out) return;
    attempt->is_rejected = waits_.size() >= options_.max_waiters;
    if (attempt->is_rejected) return;
    attempt->is_waiting = true;
    pending->queued_at = store_.clock().Now();
    pending->leader_state = leader_state;
    pending->blocker = KeyHolders::Of(locked->lock).starts.front();
    needs_timer = !std::exchange(pending->has_timer, true);
    waiters_.emplace(pending->id, pending);
    waits_.Add(pending->id, {.key = locked->key, .start = pending->request.lock.start_ts}, holders);
    RecordHolders(locked->key, holders, &victims);
    if (!pending->request.is_first_lock) RecordWait(pending->id, holders, &victims);
  }
  FailVictimsAndReport(std::move(victims));
  if (needs_timer) {
    const store::RequestContext& context = pending->header.context;
    Duration wait = WaitTimeoutOf(pending->request);
    if (context.has_deadline()) wait = std::min(wait, context.deadline - store_.clock().Now());
    executor_.PostAfter(wait, [this, pending] { OnTimeout(pending); });
  }
  // A change since the attempt started was announced before the request was queued.
  if (LeaderStateOf(pending->header.region) != leader_state) Wake(pending->id);
}

void PessimisticLocks::OnTimeout(const PendingPtr& pending) {
  {
    MutexLock lock(mutex_);
    pending->has_timed_out = true;
  }
  Wake(pending->id);
}

void PessimisticLocks::Wake(WaitId id) {
  PendingPtr woken;
  {
    MutexLock lock(mutex_);
    woken = RemoveWaiter(id);
  }
  if (woken != nullptr) FailVictimsAndReport({});
  Resume(std::move(woken), "");
}

void PessimisticLocks::WakeNext(const std::string& key) {
  PendingPtr woken;
  {
    MutexLock lock(mutex_);
    woken = TakeNext(key);
  }
  if (woken != nullptr) FailVictimsAndReport({});
  Resume(std::move(woken), key);
}

PessimisticLocks::PendingPtr PessimisticLocks::TakeNext(const std::string& key) {
  const std::optional<WaitId> next = waits_.Next(key);
  return next ? RemoveWaiter(*next) : nullptr;
}

PessimisticLocks::PendingPtr PessimisticLocks::RemoveWaiter(WaitId id) {
  if (waits_.Find(id) == nullptr) return nullptr;
  reporter_.RemoveWait(id);
  PendingPtr pending = std::move(waiters_.extract(id).mapped());
  if (const auto changed_at = waits_.HoldersChangedAt(id)) pending->holder_changed_at = changed_at;
  waits_.Remove(id);
  wait_time_.Observe(store_.clock().Now() - pending->queued_at);
  return pending;
}

void PessimisticLocks::Resume(PendingPtr pending, std::string woken_for) {
  if (pending == nullptr) return;
  executor_.Post([this, pending = std::move(pending), woken_for = std::move(woken_for)] {
    Run(pending, woken_for);
  });
}

std::vector<PessimisticLocks::LockChange> PessimisticLocks::FindLockChanges(
    const engine::WriteBatch& changes) const {
  std::vector<LockChange> lock_changes;
  MutexLock lock(mutex_);
  if (waits_.size() == 0) return lock_changes;
  for (const auto& change : changes.changes()) {
    if (change.family != engine::ColumnFamily::kLock) continue;
    Result<std::string> key = mvcc::UserKeyOf(change.key);
    if (!key.ok() || !waits_.HasWaiters(key.value())) continue;
    LockChange lock_change{.key = std::move(key).value()};
    if (change.kind == engine::WriteBatch::Kind::kPut) {
      const Result<mvcc::Lock> record = mvcc::DecodeLock(change.value);
      if (record.ok()) lock_change.holders = KeyHolders::Of(record.value());
    }
    lock_changes.push_back(std::move(lock_change));
  }
  return lock_changes;
}

void PessimisticLocks::NotifyWaiters(const std::vector<LockChange>& lock_changes) {
  for (const LockChange& lock_change : lock_changes) {
    PendingPtr woken;
    std::vector<Victim> victims;
    {
      MutexLock lock(mutex_);
      waits_.SetHolders(lock_change.key, lock_change.holders, store_.clock().Now());
      RecordHolders(lock_change.key, lock_change.holders, &victims);
      woken = TakeNext(lock_change.key);
    }
    FailVictimsAndReport(std::move(victims));
    RUTILE_SOMETIMES(woken != nullptr, "store: a lock with waiters is released");
    Resume(std::move(woken), lock_change.key);
  }
}

void PessimisticLocks::OnLocksRemoved(RegionId region) {
  // A request that has already read the locks but is not queued yet notices this counter when it is
  // queued.
  ++removals_;
  OnRegionChanged(region);
}

void PessimisticLocks::OnRegionChanged(RegionId region) {
  const LeaderState leader_state = LeaderStateOf(region);
  scheduler_.memory_locks().DropBefore(region, leader_state.term);
  if (!leader_state.is_leader) scheduler_.memory_locks().Drop(region);
  // A split does not wait for every lock to be written. If a merge brought such a key back, its
  // lock would hide the locks and commits that the other region has written since.
  if (const std::optional<store::LeaseState> current = store_.GetLeaseState(region)) {
    scheduler_.memory_locks().DropIf(region, [&](const std::string& key) {
      return KeyOutside(*current->region, key).has_value();
    });
  }
  std::vector<PendingPtr> affected;
  {
    MutexLock lock(mutex_);
    for (const auto& [id, pending] : waiters_) {
      if (pending->header.region == region && pending->leader_state != leader_state)
        affected.push_back(pending);
    }
    for (const PendingPtr& pending : affected) RemoveWaiter(pending->id);
  }
  RUTILE_SOMETIMES(!affected.empty(), "store: a region changes while requests wait for its locks");
  const bool needs_report = region == options_.detector_region || !affected.empty();
  for (PendingPtr& pending : affected) Resume(std::move(pending), "");
  if (needs_report) FailVictimsAndReport({});
}

// --- Deadlocks.

void PessimisticLocks::RecordHolders(const std::string& key, const KeyHolders& holders,
                                     std::vector<Victim>* victims) {
  for (DeadlockVerdict& verdict : reporter_.SetHolders(key, holders.starts)) {
    victims->push_back(
        {.pending = RemoveWaiter(verdict.id), .deadlock = std::move(verdict.deadlock)});
  }
}

void PessimisticLocks::RecordWait(WaitId id, const KeyHolders& holders,
                                  std::vector<Victim>* victims) {
  if (auto deadlock = reporter_.RecordWait(id, EdgeOf(id), holders.starts)) {
    victims->push_back({.pending = RemoveWaiter(id), .deadlock = *std::move(deadlock)});
  }
}

txn::WaitFor PessimisticLocks::EdgeOf(WaitId id) const {
  const LockWaits::Wait& wait = *waits_.Find(id);
  return {.waiter = wait.start,
          .key = wait.key,
          .key_hash = util::Fingerprint64(wait.key.data(), wait.key.size()),
          .tag = waiters_.at(id)->request.tag};
}

void PessimisticLocks::FailVictimsAndReport(std::vector<Victim> victims) {
  for (Victim& victim : victims) {
    RUTILE_SOMETIMES(true, "store: a lock request fails with a deadlock");
    executor_.Post([pending = std::move(victim.pending), deadlock = std::move(victim.deadlock)] {
      txn::PessimisticLockOutcome result;
      result.outcome.errors.emplace_back(deadlock);
      pending->done(std::move(result));
    });
  }
  {
    MutexLock lock(mutex_);
    const bool is_idle = waits_.size() == 0 && !reporter_.has_changes();
    if (is_idle || std::exchange(is_report_scheduled_, true)) return;
  }
  executor_.Post([this] {
    {
      MutexLock lock(mutex_);
      is_report_scheduled_ = false;
    }
    Report(false);
  });
}

void PessimisticLocks::Report(bool full) {
  bool starts = false;
  {
    MutexLock lock(mutex_);
    starts = waits_.size() > 0 && !std::exchange(has_report_timer_, true);
  }
  if (starts) executor_.PostAfter(options_.report_interval, [this] { OnReportTimer(); });
  const std::optional<store::LeaseState> lease_state =
      store_.GetLeaseState(options_.detector_region);
  if (!lease_state) return;
  const auto is_leader_peer = [&](const store::Peer& peer) {
    return peer.id == lease_state->leader;
  };
  const auto leader_peer = std::ranges::find_if(lease_state->region->peers, is_leader_peer);
  if (leader_peer == lease_state->region->peers.end()) return;
  const bool is_per_key = !options_.has_waits_per_key || options_.has_waits_per_key();
  std::vector<DeadlockReport> reports;
  {
    MutexLock lock(mutex_);
    reports = reporter_.TakeReports(leader_peer->store, lease_state->term, full,
                                    is_per_key ? WaitFormat::kPerKey : WaitFormat::kPerHolder);
  }
  for (const DeadlockReport& report : reports) {
    if (leader_peer->store == store_.id()) {
      OnVerdicts(
          detector_leader_.OnReport(store_.id(), report, lease_state->term, store_.clock().Now()));
    } else {
      store_.SendDatagram(leader_peer->store,
                          {.channel = kDeadlockChannel, .payload = Encode(report)});
    }
  }
}

void PessimisticLocks::OnReportTimer() {
  {
    MutexLock lock(mutex_);
    has_report_timer_ = false;
  }
  Report(true);
}

void PessimisticLocks::OnDatagram(StoreId from, const store::Datagram& datagram) {
  if (datagram.channel != kDeadlockChannel) return;
  Result<DeadlockMessage> message = DecodeDeadlockMessage(datagram.payload);
  if (!message.ok()) return;
  if (auto* verdict = std::get_if<DeadlockVerdict>(&message.value())) {
    return OnVerdicts({std::move(*verdict)});
  }
  const std::optional<store::LeaseState> lease_state =
      store_.GetLeaseState(options_.detector_region);
  if (!lease_state || !lease_state->is_leader)
    return;  // The sender will soon learn of the new leader.
  const auto& report = std::get<DeadlockReport>(message.value());
  for (const DeadlockVerdict& verdict :
       detector_leader_.OnReport(from, report, lease_state->term, store_.clock().Now())) {
    store_.SendDatagram(from, {.channel = kDeadlockChannel, .payload = Encode(verdict)});
  }
}

void PessimisticLocks::OnVerdicts(std::vector<DeadlockVerdict> verdicts) {
  std::vector<Victim> victims;
  {
    MutexLock lock(mutex_);
    for (DeadlockVerdict& verdict : verdicts) {
      // The wait may have ended, or its holders may have changed, since the report.
      const LockWaits::Wait* wait = waits_.Find(verdict.id);
      const txn::Deadlock& reported = verdict.deadlock;
      if (wait == nullptr || wait->key != reported.key ||
          !waits_.HoldersOf(reported.key).Has(reported.holder)) {
        // The leader has dropped the wait, and would miss its next cycle.
        reporter_.ReportAgain(verdict.id);
        continue;
      }
      victims.push_back(
          {.pending = RemoveWaiter(verdict.id), .deadlock = std::move(verdict.deadlock)});
    }
  }
  if (!verdicts.empty()) FailVictimsAndReport(std::move(victims));
}

PessimisticLocks::LeaderState PessimisticLocks::LeaderStateOf(RegionId region) const {
  const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(region);
  if (!lease_state) return {};
  return {.term = lease_state->term,
          .is_leader = lease_state->is_leader,
          .epoch = lease_state->region->epoch,
          .removals = removals_};
}

Duration PessimisticLocks::WaitTimeoutOf(const LockRequest& request) const {
  if (request.wait_ms == 0) return std::min(options_.default_wait, options_.max_wait);
  return std::min(Milliseconds(request.wait_ms), options_.max_wait);
}

std::vector<PessimisticLocks::WaitInfo> PessimisticLocks::Waits() const {
  const Instant now = store_.clock().Now();
  std::vector<WaitInfo> waits;
  MutexLock lock(mutex_);
  waits.reserve(waiters_.size());
  for (const auto& [id, pending] : waiters_) {
    const txn::WaitFor edge = EdgeOf(id);
    for (txn::WaitFor& wait : EdgesToHolders(edge, waits_.HoldersOf(edge.key).starts)) {
      waits.push_back({.wait = std::move(wait), .waited = now - pending->since});
    }
  }
  return waits;
}

std::size_t PessimisticLocks::waiting() const {
  MutexLock lock(mutex_);
  return waits_.size();
}

}  // namespace rutile::kv
