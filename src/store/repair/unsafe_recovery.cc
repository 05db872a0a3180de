#include "store/repair/unsafe_recovery.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/diagnostics/event.h"
#include "codec/keys.h"
#include "store/admin/split.h"
#include "store/apply/apply_queue.h"
#include "store/lifecycle/replica_destroyer.h"
#include "store/lifecycle/replica_registry.h"
#include "store/repair/damage_repair.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

KeyRange KeyRangeOf(const Region& region) { return {region.start_key, region.end_key}; }

// Returns the ranges of `old` that no successor covers. `successors` are in order and within `old`.
std::vector<Region> AbandonedRanges(const Region& old, const std::vector<Region>& successors) {
  std::vector<Region> gaps;
  std::string from = old.start_key;
  for (const Region& successor : successors) {
    if (from < successor.start_key) {
      gaps.push_back({.id = old.id, .start_key = from, .end_key = successor.start_key});
    }
    if (successor.end_key == old.end_key) return gaps;
    from = successor.end_key;
  }
  gaps.push_back({.id = old.id, .start_key = from, .end_key = old.end_key});
  return gaps;
}

Tombstone TombstoneOfReplaced(PeerId self, const Region& applied) {
  return {.peer = std::max(self, applied.LastPeer()), .last = applied};
}

}  // namespace

// Replicas are destroyed on the same executor, and the snapshot sender and receiver live there.
Executor& UnsafeRecovery::executor() const { return *deps_.store.executors.background; }

void UnsafeRecovery::Fence(std::set<StoreId> stores, bool is_recovering,
                           UniqueFunction<void(Status)> done) {
  if (stores.contains(deps_.options.id)) {
    return done(
        Status(Code::kInvalidArgument,
               "the store that received this request is running, so it cannot be declared lost"));
  }
  executor().Post(
      [this, stores = std::move(stores), is_recovering, done = std::move(done)]() mutable {
        done(fence_.Update(deps_.store.engine, stores, is_recovering));
      });
}

void UnsafeRecovery::TakeOver(RegionId region, std::vector<std::string> first_commands,
                              UniqueFunction<void(Status)> done) {
  const std::shared_ptr<Replica> replica = deps_.registry.Find(region);
  if (replica != nullptr) return replica->ForceLeader(std::move(first_commands), std::move(done));
  done(Status(Code::kNotFound, "region " + ToString(region) + " is not on this store"));
}

void UnsafeRecovery::ForceCommit(RegionId region) {
  if (const auto replica = deps_.registry.Find(region)) replica->ForceCommit();
}

Status UnsafeRecovery::CheckNew(const Region& region) const {
  const bool is_own = region.peers.size() == 1 && region.peers[0].store == deps_.options.id &&
                      region.peers[0].role == PeerRole::kVoter && !region.peers[0].id.IsZero();
  if (!is_own || region.joint || region.pending_merge || region.id <= kFirstUserRegion ||
      KeyRangeOf(region).empty()) {
    return Status(
        Code::kInvalidArgument,
        ToString(region) + " must be a non-empty user key range with a single voter on this store");
  }
  if (deps_.registry.WasUsed(region.id)) {
    return Status(Code::kAlreadyExists, "region id " + ToString(region.id) + " was used before");
  }
  return {};
}

Status UnsafeRecovery::Replace(RegionId region, PeerId peer, RegionEpoch epoch,
                               std::vector<Region> successors) {
  if (region < kFirstUserRegion) {
    return Status(Code::kInvalidArgument, "only a user region can be replaced");
  }
  const std::shared_ptr<Replica> replica = deps_.registry.Find(region);
  const LeaseState state = replica != nullptr ? replica->lease_state() : LeaseState();
  if (replica == nullptr || state.is_retired || state.self != peer ||
      state.region->epoch != epoch) {
    return Status(Code::kUnavailable, "region " + ToString(region) + " has changed on this store");
  }
  std::optional<KeyRange> rest;
  if (!state.region->IsUninitialized()) rest = KeyRangeOf(*state.region);
  for (const Region& successor : successors) {
    RUTILE_RETURN_IF_ERROR(CheckNew(successor));
    if (!rest || !rest->Contains(KeyRangeOf(successor))) {
      return Status(Code::kInvalidArgument, "the successors of region " + ToString(region) +
                                                " are out of order or outside its key range");
    }
    rest->lower = successor.end_key;
    if (successor.end_key.empty()) rest.reset();
  }
  {
    MutexLock lock(mutex_);
    Replacement& entry = replacements_[region];
    if (entry.replica.lock() == replica) {
      return Status(Code::kUnavailable, "region " + ToString(region) + " is being replaced");
    }
    entry = {.replica = replica, .successors = std::move(successors)};
  }
  replica->Notify(lifecycle::Removed{});
  return {};
}

Status UnsafeRecovery::Create(const Region& region) {
  RUTILE_RETURN_IF_ERROR(CheckNew(region));
  bool is_claimed = false;
  deps_.registry.WithRanges([&](RegionMap& ranges) { is_claimed = ranges.Claim(region); });
  if (!is_claimed) {
    return Status(Code::kUnavailable, "a replica on this store overlaps " + ToString(region));
  }
  Enqueue({.successors = {region}});
  return {};
}

bool UnsafeRecovery::IsFree(const KeyRange& range) const {
  const Region probe{
      .id = RegionId(~std::uint64_t{0}), .start_key = range.lower, .end_key = range.upper};
  return deps_.registry.IsRangeFree(probe);
}

std::vector<Tombstone> UnsafeRecovery::Tombstones() const { return deps_.registry.Tombstones(); }

std::size_t UnsafeRecovery::pending() {
  std::vector<std::pair<RegionId, std::shared_ptr<Replica>>> replaced;
  {
    MutexLock lock(mutex_);
    std::erase_if(replacements_, [](const auto& one) { return one.second.replica.expired(); });
    for (const auto& [id, entry] : replacements_) replaced.emplace_back(id, entry.replica.lock());
  }
  const auto remaining = std::ranges::count_if(replaced, [this](const auto& one) {
    return one.second != nullptr && deps_.registry.Find(one.first) == one.second;
  });
  MutexLock lock(mutex_);
  return static_cast<std::size_t>(remaining) + unfinished_;
}

bool UnsafeRecovery::TakeRetired(const std::shared_ptr<Replica>& replica, const Region& applied) {
  Change change{.old = replica, .applied = applied};
  {
    MutexLock lock(mutex_);
    const auto found = replacements_.find(applied.id);
    if (found == replacements_.end() || found->second.replica.lock() != replica) return false;
    // The replica may have applied a split while it stopped. The new regions then have those keys.
    for (Region& successor : std::exchange(found->second.successors, {})) {
      const KeyRange kept = KeyRangeOf(successor).Intersect(KeyRangeOf(applied));
      if (kept.empty()) continue;
      successor.start_key = kept.lower;
      successor.end_key = kept.upper;
      change.successors.push_back(std::move(successor));
    }
  }
  if (change.successors.empty()) return false;
  Enqueue(std::move(change));
  return true;
}

void UnsafeRecovery::Enqueue(Change change) {
  {
    MutexLock lock(mutex_);
    ++unfinished_;
    ready_.push_back(std::move(change));
    if (ready_.size() > 1) return;
  }
  executor().Post([this] { WriteReady(); });
}

void UnsafeRecovery::WriteReady() {
  std::vector<Change> changes;
  {
    MutexLock lock(mutex_);
    changes.swap(ready_);
  }
  const auto write = [&]() -> Status {
    engine::KvEngine& engine = deps_.store.engine;
    engine::WriteBatch batch;
    for (const Change& change : changes) RUTILE_RETURN_IF_ERROR(Prepare(change, &batch));
    RUTILE_RETURN_IF_ERROR(engine.Write(batch));
    // The descriptors must be durable before the new regions write a log.
    RUTILE_RETURN_IF_ERROR(engine.Flush());
    for (const Change& change : changes) RUTILE_RETURN_IF_ERROR(Start(change));
    return {};
  };
  if (Status status = write(); !status.ok()) {
    return deps_.on_failure(std::move(status).WithContext("unsafe recovery of regions"));
  }
  MutexLock lock(mutex_);
  unfinished_ -= changes.size();
}

Status UnsafeRecovery::Prepare(const Change& change, engine::WriteBatch* batch) {
  using engine::ColumnFamily;
  engine::KvEngine& engine = deps_.store.engine;
  std::optional<std::string> metadata;
  std::optional<std::string> history;
  if (change.old != nullptr) {
    const RegionId old = change.applied.id;
    deps_.destroyer.StopDataUsers(old);
    // A crash may leave the old region without these ranges. Other stores have newer data for them.
    for (const Region& gap : AbandonedRanges(change.applied, change.successors)) {
      for (const DataRange& range : change.old->apply_queue().machine().Ranges(gap)) {
        if (range.family == ColumnFamily::kMeta) continue;
        engine::WriteBatch deletion;
        deletion.DeleteRange(range.family, range.begin, range.end);
        Status status = engine.DeleteRanges(deletion);
        if (status.code() == Code::kCorruption) status = deps_.repair.Abandon(old, {range});
        RUTILE_RETURN_IF_ERROR(std::move(status));
      }
    }
    RUTILE_ASSIGN_OR_RETURN(metadata, engine.Get(ColumnFamily::kMeta, codec::SafePointKey(old)));
    RUTILE_ASSIGN_OR_RETURN(history,
                            engine.Get(ColumnFamily::kMeta, codec::HistoryMetadataKey(old)));
    batch->Put(ColumnFamily::kMeta, codec::TombstoneKey(old),
               EncodeTombstone(TombstoneOfReplaced(change.old->self(), change.applied)));
    batch->Delete(ColumnFamily::kMeta, codec::RegionKey(old));
    batch->Delete(ColumnFamily::kMeta, codec::AppliedKey(old));
    batch->Delete(ColumnFamily::kMeta, codec::SafePointKey(old));
    if (history) batch->Delete(ColumnFamily::kMeta, codec::HistoryMetadataKey(old));
  }
  for (const Region& region : change.successors) {
    batch->Put(ColumnFamily::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
    batch->Put(ColumnFamily::kMeta, codec::AppliedKey(region.id), EncodeApplied(kInitialLogId));
    if (metadata) batch->Put(ColumnFamily::kMeta, codec::SafePointKey(region.id), *metadata);
    if (history) batch->Put(ColumnFamily::kMeta, codec::HistoryMetadataKey(region.id), *history);
  }
  return {};
}

Status UnsafeRecovery::Start(const Change& change) {
  const RegionId old = change.applied.id;
  std::optional<Tombstone> tombstone;
  if (change.old != nullptr) tombstone = TombstoneOfReplaced(change.old->self(), change.applied);
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::shared_ptr<Replica>> started,
                          deps_.registry.CreateSuccessors(old, tombstone, change.successors));
  if (started.empty()) return {};  // The store has stopped.
  for (const std::shared_ptr<Replica>& replica : started) {
    RUTILE_EVENT(deps_.store.logger, kWarn, kRepair, "region created by recovery",
                 "unsafe recovery", {"region", ToString(replica->region_id())},
                 {"data", change.old != nullptr ? "from region " + ToString(old) : "none"});
    replica->Start();
  }
  if (change.old != nullptr) deps_.destroyer.FinishDestroy(old, change.old->self());
  return {};
}

}  // namespace rutile::store
