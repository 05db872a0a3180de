#include "store/liveness/store_heartbeat.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// The number of earlier incarnations to remember per store. It is more than can have messages in
// flight.
constexpr std::size_t kMaxFormerIncarnations = 8;

}  // namespace

StoreLiveness::StoreLiveness(const Options& options, Deps deps, std::uint64_t incarnation)
    : options_(options),
      deps_(std::move(deps)),
      own_{.incarnation = incarnation},
      last_epoch_(incarnation >> 1),
      checked_at_(deps_.clock.Now()) {
  RUTILE_CHECK(!deps_.executors.empty());
  RUTILE_CHECK(options_.interval > Duration::zero() && options_.interval * 2 < options_.timeout);
}

void StoreLiveness::Start() {
  deps_.executors.front()->Post([this] { VisitExecutor(0); });
}

void StoreLiveness::Stop() {
  MutexLock lock(mutex_);
  stopped_ = true;
}

void StoreLiveness::VisitExecutor(std::size_t position) {
  if (position < deps_.executors.size()) {
    deps_.executors[position]->Post([this, position] { VisitExecutor(position + 1); });
    return;
  }
  Send();
  DetectDownStores();
  deps_.executors.front()->PostAfter(options_.interval, [this] { VisitExecutor(0); });
}

void StoreLiveness::Send() {
  const bool may_support = !deps_.may_support || deps_.may_support();
  std::vector<std::pair<StoreId, StoreHeartbeat>> heartbeats;
  {
    MutexLock lock(mutex_);
    if (stopped_) return;
    sent_at_[++own_.number % sent_at_.size()] = deps_.clock.Now();
    for (const StoreId store : recipients_) {
      StoreHeartbeat& heartbeat = heartbeats.emplace_back(store, own_).second;
      if (!may_support) continue;
      const RemoteStore& remote = remotes_[store];
      heartbeat.support = Support{.incarnation = remote.latest.incarnation,
                                  .number = remote.state.live ? remote.latest.number : 0,
                                  .epoch = remote.state.given_epoch};
    }
  }
  for (const auto& [store, heartbeat] : heartbeats) deps_.send(store, heartbeat);
}

void StoreLiveness::DetectDownStores() {
  Duration next = options_.interval;  // The time until the next store times out.
  bool has_changes = false;
  {
    MutexLock lock(mutex_);
    const Instant now = deps_.clock.Now();
    // If this process was paused, the silence of other stores proves nothing.
    const bool was_paused = now - checked_at_ > options_.timeout / 2;
    const bool clock_advanced = std::exchange(checked_at_, now) < now;
    for (auto& [store, remote] : remotes_) {
      if (was_paused) remote.received_at = now;
      if (!remote.state.live) continue;
      if (now - remote.received_at < options_.timeout) {
        if (clock_advanced) next = std::min(next, remote.received_at + options_.timeout - now);
        continue;
      }
      RUTILE_SOMETIMES(true, "store: a remote store is down");
      RecordChange(store, remote, false);
    }
    has_changes = !pending_changes_.empty();
  }
  if (has_changes) NotifyChanges();
  // Detect a timeout precisely, so that all stores that received the same last heartbeat become
  // free to vote at the same moment.
  if (next < options_.interval) {
    deps_.executors.front()->PostAfter(std::max(next, Milliseconds(1)),
                                       [this] { DetectDownStores(); });
  }
}

void StoreLiveness::RecordChange(StoreId store, RemoteStore& remote, bool live) {
  remote.state.live = live;
  if (!live) {
    remote.state.down_at_change = changes() + 1;
    EndEpoch(remote);
  }
  // The link is updated first, so that a thread that sees the new count also sees the new state.
  remote.link.Set(remote.state);
  change_count_.fetch_add(1, std::memory_order_release);
  pending_changes_.emplace_back(store, live);
}

void StoreLiveness::EndEpoch(RemoteStore& remote) const {
  if (std::exchange(remote.state.given_epoch, 0) == 0) return;
  remote.state.bound_until = remote.received_at + options_.timeout;
}

void StoreLiveness::UpdateSupport(RemoteStore& remote, const std::optional<Support>& support) {
  const bool hears_us = support && support->incarnation == own_.incarnation &&
                        support->number != 0 && support->number <= own_.number;
  if (!hears_us) {
    // The remote store does not hear this one. Its leaders could neither serve requests nor be
    // asked to release their followers' promises, so the support ends.
    remote.state.received_epoch = 0;
    return EndEpoch(remote);
  }
  if (remote.state.given_epoch == 0) remote.state.given_epoch = ++last_epoch_;
  if (own_.number - support->number >= sent_at_.size()) return;
  remote.state.received_epoch = support->epoch;
  remote.state.confirmed_at = sent_at_[support->number % sent_at_.size()];
}

void StoreLiveness::NotifyChanges() {
  deps_.executors.front()->Post([this] {
    std::vector<std::pair<StoreId, bool>> changes;
    {
      MutexLock lock(mutex_);
      changes.swap(pending_changes_);
    }
    for (const auto& [store, live] : changes) deps_.on_change(store, live);
  });
}

void StoreLiveness::AddStore(StoreId store) {
  MutexLock lock(mutex_);
  recipients_.insert(store);
}

bool StoreLiveness::Accept(RemoteStore& remote, const StoreHeartbeat& heartbeat) {
  if (heartbeat.number == 0) return false;
  const bool known = remote.latest.number != 0;
  if (!known || heartbeat.incarnation == remote.latest.incarnation) {
    if (known && heartbeat.number <= remote.latest.number) return false;
    remote.latest = heartbeat;
    return true;
  }
  const auto former = std::find_if(
      remote.former_incarnations.begin(), remote.former_incarnations.end(),
      [&](const StoreHeartbeat& before) { return before.incarnation == heartbeat.incarnation; });
  if (former != remote.former_incarnations.end()) {
    RUTILE_SOMETIMES(true, "store: a heartbeat arrives from a former incarnation");
    if (heartbeat.number <= former->number) return false;
    former->number = heartbeat.number;
    if (remote.state.live) return false;
    RUTILE_SOMETIMES(true, "store: an incarnation that was considered former is alive");
    remote.former_incarnations.erase(former);
  }
  remote.former_incarnations.push_back(std::exchange(remote.latest, heartbeat));
  if (remote.former_incarnations.size() > kMaxFormerIncarnations) {
    remote.former_incarnations.erase(remote.former_incarnations.begin());
  }
  return true;
}

void StoreLiveness::OnHeartbeat(StoreId from, const StoreHeartbeat& heartbeat) {
  {
    MutexLock lock(mutex_);
    RemoteStore& remote = remotes_[from];
    const StoreHeartbeat before = remote.latest;
    if (!Accept(remote, heartbeat)) return;
    // Reply even to a store that shares no region with this one. It may be about to create the
    // first replica here, and must know that this store is alive.
    recipients_.insert(from);
    const bool was_reset =
        before.number != 0 && (heartbeat.incarnation != before.incarnation ||
                               heartbeat.replica_failures != before.replica_failures);
    const bool was_live = remote.state.live;
    RUTILE_SOMETIMES(was_live && was_reset,
                     "store: a remote store has restarted or reports a failed replica");
    if (was_live && was_reset) RecordChange(from, remote, false);
    UpdateSupport(remote, heartbeat.support);
    remote.received_at = deps_.clock.Now();
    if (was_live && !was_reset) return remote.link.Set(remote.state);
    RecordChange(from, remote, true);
  }
  NotifyChanges();
}

void StoreLiveness::RecordReplicaFailure() {
  MutexLock lock(mutex_);
  ++own_.replica_failures;
}

void StoreLiveness::WithdrawSupport() {
  MutexLock lock(mutex_);
  for (auto& [store, remote] : remotes_) {
    EndEpoch(remote);
    remote.link.Set(remote.state);
  }
}

const StoreLink& StoreLiveness::LinkTo(StoreId store) {
  MutexLock lock(mutex_);
  return remotes_[store].link;
}

std::optional<Instant> StoreLiveness::SilentSince(StoreId store) const {
  MutexLock lock(mutex_);
  const auto found = remotes_.find(store);
  if (found == remotes_.end()) return std::nullopt;
  const RemoteStore& remote = found->second;
  if (remote.state.live || remote.latest.number == 0) return std::nullopt;
  return remote.received_at;
}

bool StoreLiveness::IsLive(StoreId store) const {
  MutexLock lock(mutex_);
  const auto found = remotes_.find(store);
  return found != remotes_.end() && found->second.state.live;
}

}  // namespace rutile::store
