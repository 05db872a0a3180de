#include "store/lifecycle/replica_registry.h"

#include <algorithm>

#include "base/check.h"
#include "base/diagnostics/probe.h"
#include "store/admin/split.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// A store with at most this many replicas starts them without waiting for their tickers.
constexpr std::size_t kMaxEagerStarts = 256;
// Gates() holds the mutex for this many replicas at a time, because every request needs it.
constexpr std::size_t kGatesPerBatch = 1024;
// Limits the descriptors in the reply to a request with a stale epoch.
constexpr std::size_t kMaxReportedRegions = 16;

// Returns the state of a new region whose data are already in the engine.
RecoveredReplica InitialState() {
  RecoveredReplica state{.applied = kFirstOfGroup, .fresh = true};
  state.log.base = state.log.last = state.resident.prev = kFirstOfGroup;
  return state;
}

}  // namespace

ReplicaRegistry::ReplicaRegistry(const StoreOptions& options, const Clock& clock,
                                 ReplicaRuntime& runtime, std::shared_ptr<RegionBorders> boundaries)
    : options_(options), runtime_(runtime), ranges_(std::move(boundaries)), uninitialized_(clock) {}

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
  for (auto& [id, replica] : replicas_) {
    runtime_.SendHeartbeatsTo(*replica->gate().region);
    if (!options_.replica.quiet_groups || replicas_.size() <= kMaxEagerStarts) replica->Start();
    // The previous process applied the peer's removal, but ended before it destroyed the replica.
    if (replica->gate().region->HasRemoved(replica->self())) replica->Retire();
  }
  runtime_.WakeAll(replicas_);
}

void ReplicaRegistry::Stop() {
  MutexLock lock(mutex_);
  stopped_ = true;
}

// --- Lookup.

std::shared_ptr<Replica> ReplicaRegistry::Find(RegionId region) const {
  MutexLock lock(mutex_);
  if (stopped_) return nullptr;
  const auto found = replicas_.find(region);
  return found == replicas_.end() ? nullptr : found->second;
}

std::optional<GateState> ReplicaRegistry::Gate(RegionId region) const {
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica == nullptr) return std::nullopt;
  return replica->gate();
}

std::vector<GateState> ReplicaRegistry::Gates(RegionId after, std::size_t limit) const {
  std::vector<GateState> gates;
  while (gates.size() < limit) {
    const std::size_t until = std::min(limit, gates.size() + kGatesPerBatch);
    MutexLock lock(mutex_);
    auto next = replicas_.upper_bound(gates.empty() ? after : gates.back().region->id);
    for (; next != replicas_.end() && gates.size() < until; ++next) {
      gates.push_back(next->second->gate());
    }
    if (next == replicas_.end()) break;
  }
  return gates;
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
  if (const std::optional<GateState> gate = Gate(region)) known = *gate->region;
  if (known.IsWaiting()) {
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

void ReplicaRegistry::WakeAll() {
  MutexLock lock(mutex_);
  runtime_.WakeAll(replicas_);
}

void ReplicaRegistry::CountRequest(Replica& replica) {
  if (replica.requests().fetch_add(1, std::memory_order_relaxed) == 0) {
    MutexLock lock(mutex_);
    requested_.push_back(replica.region_id());
  }
}

std::map<RegionId, std::uint64_t> ReplicaRegistry::TakeRequests() {
  std::map<RegionId, std::uint64_t> requests;
  MutexLock lock(mutex_);
  for (const RegionId id : std::exchange(requested_, {})) {
    const auto found = replicas_.find(id);
    if (found != replicas_.end()) requests[id] += found->second->requests().exchange(0);
  }
  return requests;
}

void ReplicaRegistry::UpdateLeadership(const Replica& replica) {
  const bool leads = replica.gate().is_leader && replica.region_id() >= kFirstUserRegion;
  MutexLock lock(mutex_);
  if (leads) {
    led_.insert(replica.region_id());
  } else {
    led_.erase(replica.region_id());
  }
}

std::vector<GateState> ReplicaRegistry::LedGates() const {
  std::vector<RegionId> led;
  {
    MutexLock lock(mutex_);
    led.assign(led_.begin(), led_.end());
  }
  std::vector<GateState> gates;
  gates.reserve(led.size());
  for (const RegionId region : led) {
    std::optional<GateState> gate = Gate(region);
    if (gate && gate->is_leader) gates.push_back(*std::move(gate));
  }
  return gates;
}

std::size_t ReplicaRegistry::CountLed() const {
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
  // A fresh replica answers a first message, and another thread may have been quicker.
  if (recovered.fresh && replicas_.contains(region.id)) return created;
  RUTILE_ASSIGN_OR_RETURN(created.replica, runtime_.Create(region, self, recovered));
  inconsistent_at_.erase(region.id);
  created.replaced = std::exchange(replicas_[region.id], created.replica);
  created.peer = uninitialized_.Take(region.id);
  return created;
}

bool ReplicaRegistry::ClaimForSnapshot(RegionId region, const Region& descriptor) {
  MutexLock lock(mutex_);
  const auto found = replicas_.find(region);
  if (found == replicas_.end()) return false;
  // A replica with data keeps its current keys until the snapshot has replaced them.
  if (!found->second->gate().region->IsWaiting()) {
    return ranges_.IsFree(descriptor, /*but_for=*/descriptor.absorbed);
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
    RUTILE_SOMETIMES(true, "store: a split brings the data that a log had lost");
    state = *std::exchange(peer.recovered, std::nullopt);
    state.applied = kFirstOfGroup;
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
    const std::shared_ptr<const Region> neighbor = found->second->gate().region;
    if (neighbor->IsWaiting() || neighbor->epoch.version <= known.version) break;
    regions.push_back(*neighbor);
  }
  return regions;
}

Room ReplicaRegistry::TransferToMergeTarget(const Growth& growth) {
  const RegionId id = growth.target.absorbed;
  std::shared_ptr<Replica> source;  // Declared before the lock, so that it is freed outside it.
  MutexLock lock(mutex_);
  if (stopped_) return Room::kNotYet;
  if (const auto found = replicas_.find(id); found != replicas_.end()) source = found->second;
  if (!growth.source) {
    // The target gets all its data from a snapshot, so the source is destroyed with its own.
    if (source == nullptr) return ranges_.Widen(growth.target) ? Room::kMade : Room::kNotYet;
    RUTILE_SOMETIMES(true, "store: a snapshot of the target ends a source");
    ranges_.Bequeath(id, growth.target);
    source->Retire();
    return Room::kNotYet;
  }
  const Room room = source == nullptr ? Room::kSourceLost : source->Yield(*growth.source->frozen);
  if (room != Room::kMade) return room;
  replicas_.erase(id);
  inconsistent_at_.erase(id);
  tombstones_[id] = {.peer = growth.source->LastPeer(), .last = AsAbsorbed(*growth.source)};
  ranges_.Release(id);
  RUTILE_CHECK(ranges_.Claim(growth.target), ToString(growth.target));
  return Room::kMade;
}

bool ReplicaRegistry::MayCommitMerge(const Freeze& freeze) const {
  MutexLock lock(mutex_);
  const auto found = replicas_.find(freeze.target);
  if (found == replicas_.end()) return false;
  const GateState target = found->second->gate();
  return !target.is_retired && target.region->epoch == freeze.epoch;
}

// --- Removal and repair.

std::shared_ptr<Replica> ReplicaRegistry::Remove(RegionId region,
                                                 const std::optional<Tombstone>& tombstone) {
  MutexLock lock(mutex_);
  if (tombstone) tombstones_[region] = *tombstone;
  auto node = replicas_.extract(region);
  if (node.empty()) return nullptr;
  ranges_.Release(region);
  inconsistent_at_.erase(region);
  return std::move(node.mapped());
}

Result<std::vector<std::shared_ptr<Replica>>> ReplicaRegistry::CreateSuccessors(
    RegionId old, const std::optional<Tombstone>& tombstone,
    const std::vector<Region>& successors) {
  std::vector<std::shared_ptr<Replica>> created;
  MutexLock lock(mutex_);
  if (stopped_) return created;  // The next start finds the new descriptors.
  if (tombstone) {
    tombstones_[old] = *tombstone;
    replicas_.erase(old);
    ranges_.Release(old);
  }
  for (const Region& region : successors) {
    if (!ranges_.Claim(region)) {
      return Status(Code::kInternal, "another region has keys of " + ToString(region));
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

DamageRepair::ReplicaFacts ReplicaRegistry::Inspect(RegionId region) const {
  MutexLock lock(mutex_);
  const auto found = replicas_.find(region);
  if (found == replicas_.end()) return {};
  const Replica& replica = *found->second;
  const GateState gate = replica.gate();
  if (gate.is_retired) return {};
  DamageRepair::ReplicaFacts facts{.has_data = !gate.region->IsWaiting(),
                                   .is_leader = gate.is_leader};
  const auto inconsistent = inconsistent_at_.find(region);
  if (replica.is_stuck()) {
    facts.defect = "the replica of region " + ToString(region) + " cannot apply its log";
  } else if (inconsistent != inconsistent_at_.end() && replica.installed() < inconsistent->second) {
    facts.defect = "region " + ToString(region) + " has other data here than on most nodes";
  }
  return facts;
}

bool ReplicaRegistry::IsRebuilding() const {
  MutexLock lock(mutex_);
  return uninitialized_.AnyHasLog() || std::ranges::any_of(replicas_, [](const auto& one) {
           return one.second->log_hint().impaired;
         });
}

}  // namespace rutile::store
