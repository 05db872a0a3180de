#include "store/repair/unsafe_recovery.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "codec/keys.h"
#include "engine/delete_range.h"
#include "store/admin/split.h"
#include "store/apply/apply_queue.h"

namespace rutile::store {
namespace {

KeyRange SalvagedRange(const Region& region) { return {region.start_key, region.end_key}; }

// Returns the parts of `old` that no successor has. `successors` are in order and within `old`.
std::vector<Region> AbandonedParts(const Region& old, const std::vector<Region>& successors) {
  std::vector<Region> parts;
  std::string from = old.start_key;
  for (const Region& successor : successors) {
    if (from < successor.start_key) {
      parts.push_back({.id = old.id, .start_key = from, .end_key = successor.start_key});
    }
    if (successor.end_key == old.end_key) return parts;
    from = successor.end_key;
  }
  parts.push_back({.id = old.id, .start_key = from, .end_key = old.end_key});
  return parts;
}

Tombstone TombstoneAfterSalvage(PeerId self, const Region& applied) {
  return {.peer = std::max(self, applied.LastPeer()), .last = applied};
}

}  // namespace

// Replicas are destroyed on the same executor, and the snapshot sender and receiver live there.
Executor& Store::Salvage::executor() const { return *store_.parts_.executors.background; }

void Store::Salvage::Fence(std::set<StoreId> stores, bool is_recovering,
                           UniqueFunction<void(Status)> done) {
  if (stores.contains(store_.id())) {
    return done(Status(Code::kInvalidArgument, "a store that answers is not lost"));
  }
  executor().Post(
      [this, stores = std::move(stores), is_recovering, done = std::move(done)]() mutable {
        done(fence_.Update(store_.parts_.engine, stores, is_recovering));
      });
}

void Store::Salvage::TakeOver(RegionId region, std::vector<std::string> first_commands,
                              UniqueFunction<void(Status)> done) {
  const std::shared_ptr<Replica> replica = store_.Find(region);
  if (replica != nullptr) return replica->TakeOver(std::move(first_commands), std::move(done));
  done(Status(Code::kNotFound, "region " + ToString(region) + " is not on this store"));
}

void Store::Salvage::ForceCommit(RegionId region) {
  if (const auto replica = store_.Find(region)) replica->ForceCommit();
}

Status Store::Salvage::CheckNew(const Region& region) const {
  const bool is_own = region.peers.size() == 1 && region.peers[0].store == store_.id() &&
                      region.peers[0].role == PeerRole::kVoter && !region.peers[0].id.IsZero();
  if (!is_own || region.joint || region.frozen || region.id <= kFirstUserRegion ||
      SalvagedRange(region).empty()) {
    return Status(Code::kInvalidArgument,
                  ToString(region) + " is not a range of keys with one voter, on this store");
  }
  MutexLock lock(store_.mutex_);
  if (store_.replicas_.contains(region.id) || store_.tombstones_.contains(region.id)) {
    return Status(Code::kAlreadyExists, "region id " + ToString(region.id) + " was used before");
  }
  return {};
}

Status Store::Salvage::Replace(RegionId region, PeerId peer, RegionEpoch epoch,
                               std::vector<Region> successors) {
  if (region < kFirstUserRegion) {
    return Status(Code::kInvalidArgument, "only a region of keys can be replaced");
  }
  const std::shared_ptr<Replica> replica = store_.Find(region);
  const GateState gate = replica != nullptr ? replica->gate() : GateState();
  if (replica == nullptr || gate.is_retired || gate.self != peer || gate.region->epoch != epoch) {
    return Status(Code::kUnavailable, "region " + ToString(region) + " has changed on this store");
  }
  std::optional<KeyRange> rest;
  if (!gate.region->IsWaiting()) rest = SalvagedRange(*gate.region);
  for (const Region& successor : successors) {
    RUTILE_RETURN_IF_ERROR(CheckNew(successor));
    if (!rest || !rest->Contains(SalvagedRange(successor))) {
      return Status(Code::kInvalidArgument, "the successors of region " + ToString(region) +
                                                " are not in order, or not within it");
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
  replica->Retire();
  return {};
}

Status Store::Salvage::Create(const Region& region) {
  RUTILE_RETURN_IF_ERROR(CheckNew(region));
  {
    MutexLock lock(store_.mutex_);
    if (!store_.region_map_.Claim(region)) {
      return Status(Code::kUnavailable, "a replica on this store has keys of " + ToString(region));
    }
  }
  Enqueue({.successors = {region}});
  return {};
}

bool Store::Salvage::IsFree(const KeyRange& range) const {
  const Region stranger{
      .id = RegionId(~std::uint64_t{0}), .start_key = range.lower, .end_key = range.upper};
  MutexLock lock(store_.mutex_);
  return store_.region_map_.IsFree(stranger);
}

std::vector<Tombstone> Store::Salvage::Tombstones() const {
  std::vector<Tombstone> all;
  MutexLock lock(store_.mutex_);
  all.reserve(store_.tombstones_.size());
  for (const auto& [id, tombstone] : store_.tombstones_) {
    all.push_back(tombstone);
    all.back().last.id = id;
  }
  return all;
}

std::size_t Store::Salvage::pending() {
  std::vector<std::pair<RegionId, std::shared_ptr<Replica>>> replaced;
  {
    MutexLock lock(mutex_);
    std::erase_if(replacements_, [](const auto& one) { return one.second.replica.expired(); });
    for (const auto& [id, entry] : replacements_) replaced.emplace_back(id, entry.replica.lock());
  }
  const auto remaining = std::ranges::count_if(replaced, [this](const auto& one) {
    return one.second != nullptr && store_.Find(one.first) == one.second;
  });
  MutexLock lock(mutex_);
  return static_cast<std::size_t>(remaining) + unfinished_;
}

bool Store::Salvage::TakeRetired(const std::shared_ptr<Replica>& replica, const Region& applied) {
  Change change{.old = replica, .applied = applied};
  {
    MutexLock lock(mutex_);
    const auto found = replacements_.find(applied.id);
    if (found == replacements_.end() || found->second.replica.lock() != replica) return false;
    // The replica may have applied a split while it stopped. The new regions then have those keys.
    for (Region& successor : std::exchange(found->second.successors, {})) {
      const KeyRange kept = SalvagedRange(successor).Within(SalvagedRange(applied));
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

void Store::Salvage::Enqueue(Change change) {
  {
    MutexLock lock(mutex_);
    ++unfinished_;
    ready_.push_back(std::move(change));
    if (ready_.size() > 1) return;
  }
  executor().Post([this] { WriteReady(); });
}

void Store::Salvage::WriteReady() {
  std::vector<Change> changes;
  {
    MutexLock lock(mutex_);
    changes.swap(ready_);
  }
  const auto write = [&]() -> Status {
    engine::KvEngine& engine = store_.parts_.engine;
    engine::WriteBatch batch;
    for (const Change& change : changes) RUTILE_RETURN_IF_ERROR(Prepare(change, &batch));
    RUTILE_RETURN_IF_ERROR(engine.Write(batch));
    // The descriptors must be durable before the new regions write a log.
    RUTILE_RETURN_IF_ERROR(engine.Flush());
    for (const Change& change : changes) RUTILE_RETURN_IF_ERROR(Start(change));
    return {};
  };
  if (Status status = write(); !status.ok()) {
    return store_.OnFailure(std::move(status).WithContext("recovery of regions"));
  }
  MutexLock lock(mutex_);
  unfinished_ -= changes.size();
}

Status Store::Salvage::Prepare(const Change& change, engine::WriteBatch* batch) {
  using engine::Family;
  engine::KvEngine& engine = store_.parts_.engine;
  std::optional<std::string> marks;
  if (change.old != nullptr) {
    const RegionId old = change.applied.id;
    store_.sender_->Forget(old);
    if (store_.parts_.data_watcher != nullptr) store_.parts_.data_watcher->Forget(old);
    // A crash may leave these parts half deleted. Other stores have newer data for them.
    for (const Region& part : AbandonedParts(change.applied, change.successors)) {
      for (const DataRange& range : change.old->machine().Ranges(part)) {
        if (range.family == Family::kMeta) continue;
        Status status = engine::DeleteRange(engine, range.family, range.begin, range.end, batch);
        if (status.code() == Code::kCorruption) status = store_.repair_.Abandon(old, {range});
        RUTILE_RETURN_IF_ERROR(std::move(status));
      }
    }
    RUTILE_ASSIGN_OR_RETURN(marks, engine.Get(Family::kMeta, codec::SafePointKey(old)));
    batch->Put(Family::kMeta, codec::TombstoneKey(old),
               EncodeTombstone(TombstoneAfterSalvage(change.old->self(), change.applied)));
    batch->Delete(Family::kMeta, codec::RegionKey(old));
    batch->Delete(Family::kMeta, codec::AppliedKey(old));
    batch->Delete(Family::kMeta, codec::SafePointKey(old));
  }
  for (const Region& region : change.successors) {
    batch->Put(Family::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
    batch->Put(Family::kMeta, codec::AppliedKey(region.id), EncodeApplied(kFirstOfGroup));
    if (marks) batch->Put(Family::kMeta, codec::SafePointKey(region.id), *marks);
  }
  return {};
}

Status Store::Salvage::Start(const Change& change) {
  RecoveredReplica fresh{.applied = kFirstOfGroup, .fresh = true};
  fresh.log.base = fresh.log.last = fresh.resident.prev = kFirstOfGroup;
  const RegionId old = change.applied.id;
  std::vector<std::shared_ptr<Replica>> started;
  {
    // The keys pass in one step, so that no other region can claim them in between.
    MutexLock lock(store_.mutex_);
    if (store_.stopped_) return {};  // The next start finds the new descriptors.
    if (change.old != nullptr) {
      store_.tombstones_[old] = TombstoneAfterSalvage(change.old->self(), change.applied);
      store_.replicas_.erase(old);
      store_.region_map_.Release(old);
    }
    for (const Region& region : change.successors) {
      if (!store_.region_map_.Claim(region)) {
        return Status(Code::kInternal, "another region has keys of " + ToString(region));
      }
      RUTILE_ASSIGN_OR_RETURN(std::shared_ptr<Replica> replica,
                              store_.MakeReplica(region, region.peers[0].id, fresh));
      store_.replicas_.emplace(region.id, replica);
      started.push_back(std::move(replica));
    }
  }
  for (const std::shared_ptr<Replica>& replica : started) {
    RUTILE_LOG(store_.parts_.logger, kWarn, "region created by recovery",
               {"region", ToString(replica->region_id())},
               {"data", change.old != nullptr ? "from region " + ToString(old) : "none"});
    replica->Start();
  }
  if (change.old != nullptr) store_.EndDestruction(old, {.self = change.old->self()});
  return {};
}

}  // namespace rutile::store
