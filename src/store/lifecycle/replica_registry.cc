#include "store/lifecycle/replica_registry.h"

#include <algorithm>
#include <iterator>

#include "base/check.h"
#include "base/diagnostics/probe.h"
#include "store/admin/split.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// A store with at most this many replicas starts them without waiting for their tickers.
constexpr std::size_t kMaxEagerStarts = 256;
// ListLeaseStates() holds the mutex for this many replicas at a time, because every request needs
// it.
constexpr std::size_t kStatesPerBatch = 1024;
// Limits the descriptors in the reply to a request with a stale epoch.
constexpr std::size_t kMaxReportedRegions = 16;

// Returns the state of a new region whose data are already in the engine.
RecoveredReplica InitialState() {
  RecoveredReplica state{.applied = kInitialLogId, .fresh = true};
  state.log.base = state.log.last = state.resident.prev = kInitialLogId;
  return state;
}

}  // namespace

ReplicaRegistry::ReplicaRegistry(const StoreOptions& options, const Clock& clock,
                                 ReplicaRuntime& runtime,
                                 std::shared_ptr<RegionBoundaries> boundaries)
    : options_(options),
      runtime_(runtime),
      replicas_(&activity_),
      ranges_(std::move(boundaries), [this] { handover_.OnRegistryChanged(); }),
      uninitialized_(clock) {}

// --- Startup and shutdown.

Status ReplicaRegistry::Load(const std::function<Status(const Contents&)>& load) {
  MutexLock lock(mutex_);
  return load({.replicas = replicas_,
               .ranges = ranges_,
               .uninitialized = uninitialized_,
               .tombstones = tombstones_});
}

void ReplicaRegistry::Start() {
  MutexLock lock(mutex_);
  started_ = true;
  for (const auto& [id, replica] : replicas_) {
    runtime_.SendHeartbeatsTo(*replica->lease_state().region);
    if (!options_.replica.hibernate_regions || replicas_.size() <= kMaxEagerStarts) {
      replica->Start();
    } else {
      replica->apply_queue().Expedite();  // Resumes a snapshot install that a crash interrupted.
    }
    // The previous process applied the peer's removal, but ended before it destroyed the replica.
    if (replica->lease_state().region->HasRemoved(replica->self()))
      replica->Notify(lifecycle::Removed{});
  }
  runtime_.WakeAll(replicas_);
}

void ReplicaRegistry::Stop() {
  MutexLock lock(mutex_);
  stopped_ = true;
}

// --- Lookup.

std::shared_ptr<Replica> ReplicaRegistry::Find(RegionId region) const {
  if (stopped_) return nullptr;
  if (std::shared_ptr<Replica> replica = replicas_.Share(region)) return replica;
  // A step that is in progress may be about to add or replace the replica.
  MutexLock lock(mutex_);
  return stopped_ ? nullptr : replicas_.Share(region);
}

std::optional<LeaseState> ReplicaRegistry::GetLeaseState(RegionId region) const {
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica == nullptr) return std::nullopt;
  return replica->lease_state();
}

std::vector<LeaseState> ReplicaRegistry::ListLeaseStates(RegionId after, std::size_t limit) const {
  std::vector<LeaseState> states;
  while (states.size() < limit) {
    const std::size_t until = std::min(limit, states.size() + kStatesPerBatch);
    MutexLock lock(mutex_);
    auto next = replicas_.upper_bound(states.empty() ? after : states.back().region->id);
    for (; next != replicas_.end() && states.size() < until; ++next) {
      states.push_back(next->second->lease_state());
    }
    if (next == replicas_.end()) break;
  }
  return states;
}

void ReplicaRegistry::ForEach(
    const std::function<void(const std::shared_ptr<Replica>&)>& visit) const {
  MutexLock lock(mutex_);
  for (const auto& [id, replica] : replicas_) visit(replica);
}

std::size_t ReplicaRegistry::CountReplicas() const {
  MutexLock lock(mutex_);
  return replicas_.size() - replicas_.count(kPlacementRegion);
}

Region ReplicaRegistry::LastKnownDescriptor(RegionId region) const {
  Region known;
  if (const std::optional<LeaseState> state = GetLeaseState(region)) known = *state->region;
  if (known.IsUninitialized()) {
    MutexLock lock(mutex_);
    const auto tombstone = tombstones_.find(region);
    if (tombstone != tombstones_.end()) known = tombstone->second.last;
  }
  return known;
}

std::vector<Tombstone> ReplicaRegistry::Tombstones() const {
  std::vector<Tombstone> all;
  MutexLock lock(mutex_);
  all.reserve(tombstones_.size());
  for (const auto& [id, tombstone] : tombstones_) {
    all.push_back(tombstone);
    all.back().last.id = id;
  }
  return all;
}

bool ReplicaRegistry::WasUsed(RegionId region) const {
  MutexLock lock(mutex_);
  return replicas_.contains(region) || tombstones_.contains(region);
}

bool ReplicaRegistry::IsTombstoned(RegionId region, PeerId peer) const {
  const auto tombstone = tombstones_.find(region);
  return tombstone != tombstones_.end() && peer <= tombstone->second.peer;
}

bool ReplicaRegistry::IsRangeFree(const Region& region) const {
  MutexLock lock(mutex_);
  return ranges_.IsFree(region);
}

void ReplicaRegistry::WithRanges(const std::function<void(RegionMap&)>& use) {
  MutexLock lock(mutex_);
  use(ranges_);
}

// --- Activity.

LogTotals ReplicaRegistry::SumLogs() {
  LogTotals totals;
  MutexLock lock(mutex_);
  for (const RegionId id : activity_.ListSince(&log_totals_cursor_)) in_log_totals_.insert(id);
  for (auto id = in_log_totals_.begin(); id != in_log_totals_.end();) {
    const auto found = replicas_.find(*id);
    const ReplicaLogHint hint =
        found == replicas_.end() ? ReplicaLogHint() : found->second->published().log_hint();
    totals.cached_bytes += hint.cached_bytes;
    totals.max_ahead_entries = std::max(totals.max_ahead_entries, hint.ahead_entries);
    if (hint.poisoned) ++totals.poisoned;
    if (hint.impaired) ++totals.impaired;
    id = hint == ReplicaLogHint() ? in_log_totals_.erase(id) : std::next(id);
  }
  return totals;
}

void ReplicaRegistry::WakeAll() {
  MutexLock lock(mutex_);
  runtime_.WakeAll(replicas_);
}

void ReplicaRegistry::CountRequest(Replica& replica) {
  if (replica.published().requests().fetch_add(1, std::memory_order_relaxed) == 0) {
    MutexLock lock(mutex_);
    requested_.push_back(replica.region_id());
  }
}

std::map<RegionId, std::uint64_t> ReplicaRegistry::TakeRequests() {
  std::map<RegionId, std::uint64_t> requests;
  MutexLock lock(mutex_);
  for (const RegionId id : std::exchange(requested_, {})) {
    const auto found = replicas_.find(id);
    if (found != replicas_.end()) requests[id] += found->second->published().requests().exchange(0);
  }
  return requests;
}

void ReplicaRegistry::CountTraffic(Replica& replica, const Traffic& traffic) {
  if (!replica.published().traffic().Add(traffic)) return;
  MutexLock lock(mutex_);
  with_traffic_.push_back(replica.region_id());
}

std::map<RegionId, Traffic> ReplicaRegistry::TakeTraffic() {
  std::map<RegionId, Traffic> traffic;
  MutexLock lock(mutex_);
  for (const RegionId id : std::exchange(with_traffic_, {})) {
    const auto found = replicas_.find(id);
    if (found != replicas_.end()) traffic[id] += found->second->published().traffic().Take();
  }
  return traffic;
}

void ReplicaRegistry::UpdateLeadership(const Replica& replica) {
  const bool leads = replica.lease_state().is_leader && replica.region_id() >= kFirstUserRegion;
  MutexLock lock(mutex_);
  if (leads) {
    led_.insert(replica.region_id());
  } else {
    led_.erase(replica.region_id());
  }
}

std::vector<LeaseState> ReplicaRegistry::ListLeaderLeaseStates() const {
  std::vector<RegionId> led;
  {
    MutexLock lock(mutex_);
    led.assign(led_.begin(), led_.end());
  }
  std::vector<LeaseState> states;
  states.reserve(led.size());
  for (const RegionId region : led) {
    std::optional<LeaseState> state = GetLeaseState(region);
    if (state && state->is_leader) states.push_back(*std::move(state));
  }
  return states;
}

std::size_t ReplicaRegistry::CountLeaders() const {
  MutexLock lock(mutex_);
  return led_.size();
}

// --- Uninitialized peers.

ReplicaRegistry::Delivery ReplicaRegistry::HoldMessage(StoreId from, RaftEnvelope envelope) {
  MutexLock lock(mutex_);
  if (stopped_ || !started_ || replicas_.contains(envelope.region)) return Delivery::kDropped;
  if (IsTombstoned(envelope.region, envelope.message.to)) return Delivery::kTombstoned;
  uninitialized_.OnMessage(envelope.region, from, std::move(envelope.message));
  return Delivery::kHeld;
}

bool ReplicaRegistry::KnowsAbsentPeer(RegionId region, PeerId peer) const {
  MutexLock lock(mutex_);
  return IsTombstoned(region, peer) || uninitialized_.Covers(region, peer);
}

bool ReplicaRegistry::LearnDescriptor(Region descriptor) {
  MutexLock lock(mutex_);
  return uninitialized_.OnDescriptor(std::move(descriptor));
}

UninitializedPeers::Decision ReplicaRegistry::DecideUninitialized(RegionId region, bool may_query) {
  MutexLock lock(mutex_);
  if (stopped_) return {};
  return uninitialized_.Decide(region, may_query, ranges_);
}

std::vector<std::pair<RegionId, PeerId>> ReplicaRegistry::PollUninitialized() {
  MutexLock lock(mutex_);
  uninitialized_.ExpireIdle();
  return uninitialized_.WaitingWithLog();
}

Result<ReplicaRegistry::NewReplica> ReplicaRegistry::CreateEmpty(
    const Region& region, PeerId self, const RecoveredReplica& recovered) {
  NewReplica created;
  MutexLock lock(mutex_);
  if (stopped_) return created;
  // A fresh replica is created for a peer's first message, and another thread may have done so
  // already.
  if (recovered.fresh && replicas_.contains(region.id)) return created;
  RUTILE_ASSIGN_OR_RETURN(created.replica, runtime_.Create(region, self, recovered));
  inconsistent_at_.erase(region.id);
  created.replaced = replicas_.Take(region.id);
  replicas_.emplace(region.id, created.replica);
  created.peer = uninitialized_.Take(region.id);
  handover_.OnRegistryChanged();
  return created;
}

bool ReplicaRegistry::ClaimForSnapshot(RegionId region, const Region& descriptor) {
  MutexLock lock(mutex_);
  const auto found = replicas_.find(region);
  if (found == replicas_.end()) return false;
  // A replica with data keeps its current keys until the snapshot has replaced them.
  if (!found->second->lease_state().region->IsUninitialized()) {
    return ranges_.IsFree(descriptor, /*ignored=*/descriptor.last_merge_source);
  }
  // The range only grows, because an earlier snapshot may still be on its way into the engine.
  return ranges_.Widen(descriptor);
}

// --- Splits and merges.

Result<ReplicaRegistry::SplitResult> ReplicaRegistry::ApplyDescriptor(
    const Region& region, const std::vector<Region>& children) {
  SplitResult result;
  MutexLock lock(mutex_);
  if (stopped_) return result;  // The next start finds the children in the engine.
  RUTILE_CHECK(ranges_.Claim(region), ToString(region));
  for (const Region& child : children) {
    RUTILE_CHECK(ranges_.Claim(child), ToString(child));
    RUTILE_ASSIGN_OR_RETURN(NewReplica created, CreateChild(child));
    if (created.replica == nullptr) {
      result.orphaned.push_back(child);
      continue;
    }
    replicas_.emplace(child.id, created.replica);
    result.created.push_back(std::move(created));
  }
  return result;
}

Result<ReplicaRegistry::NewReplica> ReplicaRegistry::CreateChild(const Region& child) {
  const Peer* self = child.PeerOn(options_.id);
  RUTILE_CHECK(self != nullptr, ToString(child));
  NewReplica created;
  if (IsTombstoned(child.id, self->id) || !uninitialized_.AcceptsSplit(child.id) ||
      replicas_.contains(child.id)) {
    return created;
  }
  UninitializedPeer& peer =
      created.peer.emplace(uninitialized_.Take(child.id).value_or(UninitializedPeer()));
  RecoveredReplica state = InitialState();
  if (peer.recovered && peer.recovered->log.peer == self->id) {
    RUTILE_SOMETIMES(true,
                     "store: a split restores the data of a child region that has only a log");
    state = *std::exchange(peer.recovered, std::nullopt);
    state.applied = kInitialLogId;
  }
  RUTILE_ASSIGN_OR_RETURN(created.replica,
                          runtime_.Create(peer.snapshot_region.value_or(child), self->id, state));
  return created;
}

void ReplicaRegistry::ReleaseOrphanedRange(RegionId child) {
  MutexLock lock(mutex_);
  if (!replicas_.contains(child)) ranges_.Release(child);
}

std::vector<Region> ReplicaRegistry::RegionsSplitSince(const RegionEpoch& known,
                                                       const Region& region) const {
  std::vector<Region> regions = {region};
  MutexLock lock(mutex_);
  // The children of a split lie to the left of the region that keeps its id.
  for (RegionId id = ranges_.Before(region.id);
       id != RegionId() && regions.size() < kMaxReportedRegions; id = ranges_.Before(id)) {
    const auto found = replicas_.find(id);
    if (found == replicas_.end()) break;
    const std::shared_ptr<const Region> neighbor = found->second->lease_state().region;
    if (neighbor->IsUninitialized() || neighbor->epoch.version <= known.version) break;
    regions.push_back(*neighbor);
  }
  return regions;
}

void ReplicaRegistry::ReplaceMergeSource(const Region& source, const Region& target) {
  std::shared_ptr<Replica> replica;  // Declared before the lock, so that it is freed outside it.
  MutexLock lock(mutex_);
  replica = replicas_.Take(source.id);
  inconsistent_at_.erase(source.id);
  tombstones_[source.id] = {.peer = source.LastPeer(), .last = AsMergedSource(source)};
  ranges_.Release(source.id);
  RUTILE_CHECK(ranges_.Claim(target), ToString(target));
}

bool ReplicaRegistry::ClaimMergedRange(const Region& target) {
  MutexLock lock(mutex_);
  if (stopped_) return false;
  if (!replicas_.contains(target.last_merge_source)) return ranges_.Widen(target);
  ranges_.TransferOnRelease(target.last_merge_source, target);
  return false;
}

bool ReplicaRegistry::MayCommitMerge(const PendingMerge& merge) const {
  MutexLock lock(mutex_);
  const auto found = replicas_.find(merge.target);
  if (found == replicas_.end()) return false;
  const LeaseState target = found->second->lease_state();
  return !target.is_retired && target.region->epoch == merge.epoch;
}

// --- Removal and repair.

std::shared_ptr<Replica> ReplicaRegistry::Remove(RegionId region,
                                                 const std::optional<Tombstone>& tombstone) {
  MutexLock lock(mutex_);
  if (tombstone) tombstones_[region] = *tombstone;
  std::shared_ptr<Replica> removed = replicas_.Take(region);
  if (removed == nullptr) return nullptr;
  ranges_.Release(region);
  inconsistent_at_.erase(region);
  return removed;
}

Result<std::vector<std::shared_ptr<Replica>>> ReplicaRegistry::CreateSuccessors(
    RegionId old, const std::optional<Tombstone>& tombstone,
    const std::vector<Region>& successors) {
  std::vector<std::shared_ptr<Replica>> created;
  MutexLock lock(mutex_);
  if (stopped_) return created;  // The next start finds the new descriptors.
  if (tombstone) {
    tombstones_[old] = *tombstone;
    replicas_.Take(old);
    ranges_.Release(old);
  }
  for (const Region& region : successors) {
    if (!ranges_.Claim(region)) {
      return Status(Code::kInternal, "another region overlaps " + ToString(region));
    }
    RUTILE_ASSIGN_OR_RETURN(std::shared_ptr<Replica> replica,
                            runtime_.Create(region, region.peers[0].id, InitialState()));
    replicas_.emplace(region.id, replica);
    created.push_back(std::move(replica));
  }
  return created;
}

void ReplicaRegistry::MarkInconsistent(RegionId region, Index at) {
  MutexLock lock(mutex_);
  inconsistent_at_[region] = at;
}

DamageRepair::ReplicaInfo ReplicaRegistry::Inspect(RegionId region) const {
  MutexLock lock(mutex_);
  const auto found = replicas_.find(region);
  if (found == replicas_.end()) return {};
  const Replica& replica = *found->second;
  const LeaseState state = replica.lease_state();
  if (state.is_retired) return {};
  DamageRepair::ReplicaInfo facts{.has_data = !state.region->IsUninitialized(),
                                  .is_leader = state.is_leader,
                                  .region = state.region};
  const auto inconsistent = inconsistent_at_.find(region);
  if (replica.apply_queue().is_stuck()) {
    facts.defect = "the replica of region " + ToString(region) + " cannot apply its log";
  } else if (inconsistent != inconsistent_at_.end() &&
             replica.apply_queue().installed() < inconsistent->second) {
    facts.defect =
        "region " + ToString(region) + " has different data on this node than on the majority";
  }
  return facts;
}

bool ReplicaRegistry::IsRebuilding() const {
  MutexLock lock(mutex_);
  return uninitialized_.AnyHasLog() || std::ranges::any_of(replicas_, [](const auto& one) {
           return one.second->published().log_hint().impaired ||
                  one.second->apply_queue().is_stuck();
         });
}

}  // namespace rutile::store
