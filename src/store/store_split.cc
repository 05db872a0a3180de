// What becomes of the parts of a region that was split: see split.h and SplitMergeState.

#include <utility>

#include "base/check.h"
#include "base/diagnostics/probe.h"
#include "store/store.h"

namespace rutile::store {
namespace {

// Of an answer to who knows a region as it was before some splits.
constexpr std::size_t kMostParts = 16;

}  // namespace

void Store::Split(const RequestHeader& header, SplitRequest request) {
  if (header.store != StoreId() && header.store != options_.id) {
    return request.done(
        RegionError(StoreNotMatch{.requested = header.store, .actual = options_.id}));
  }
  if (header.region < kFirstUserRegion) {
    return request.done(Status(Code::kFailedPrecondition,
                               "region " + ToString(header.region) + " has no keys of users"));
  }
  const std::shared_ptr<Replica> replica = Find(header.region);
  if (replica == nullptr) return request.done(RegionError(RegionNotFound{header.region}));
  if (replica->gate().is_leader && disk_.refuses_growth()) {
    return request.done(RegionError(DiskFull{.store = options_.id, .reason = disk_.reason()}));
  }
  request.epoch = header.epoch;
  request.peer = header.peer;
  replica->Split(std::move(request));
}

Result<std::shared_ptr<Replica>> Store::OpenPart(const Region& part, Newcomer* newcomer) {
  const Peer* peer = part.PeerOn(options_.id);
  RUTILE_CHECK(peer != nullptr, ToString(part));
  const auto tombstone = tombstones_.find(part.id);
  const bool is_buried = tombstone != tombstones_.end() && peer->id <= tombstone->second.peer;
  const auto known = newcomers_.find(part.id);
  // It has been told that it was removed, and goes; or its log does not continue these data.
  const bool goes =
      known != newcomers_.end() && (known->second.is_opened || known->second.has_lost_data);
  if (is_buried || goes || replicas_.contains(part.id)) return std::shared_ptr<Replica>();
  if (known != newcomers_.end()) {
    *newcomer = std::move(known->second);
    newcomers_.erase(known);
  }
  RecoveredReplica recovered{.fresh = true};
  if (newcomer->recovered && newcomer->recovered->log.peer == peer->id) {
    RUTILE_SOMETIMES(true, "store: a split brings the data that a log had lost");
    recovered = *std::move(newcomer->recovered);
  }
  recovered.applied = kFirstOfGroup;
  if (recovered.fresh) {
    recovered.log.base = recovered.log.last = recovered.resident.prev = kFirstOfGroup;
  }
  return MakeReplica(newcomer->brought.value_or(part), peer->id, recovered);
}

void Store::OnRegionApplied(const Region& region, const std::vector<Region>& parts, bool leads) {
  struct Begun {
    std::shared_ptr<Replica> replica;
    Newcomer newcomer;
  };
  std::vector<Begun> begun;
  std::vector<Region> dropped;
  {
    // In one step, or somebody might find keys that seem to be nobody's.
    MutexLock lock(mutex_);
    if (stopped_) return;  // The next start finds the parts.
    RUTILE_CHECK(region_map_.Claim(region), ToString(region));
    for (const Region& part : parts) {
      RUTILE_CHECK(region_map_.Claim(part), ToString(part));
      Begun one;
      Result<std::shared_ptr<Replica>> opened = OpenPart(part, &one.newcomer);
      if (!opened.ok()) return OnFailure(opened.status());
      one.replica = std::move(opened).value();
      if (one.replica == nullptr) {
        dropped.push_back(part);
        continue;
      }
      replicas_.emplace(part.id, one.replica);
      begun.push_back(std::move(one));
    }
  }
  for (const Region& part : dropped) {
    RUTILE_SOMETIMES(true, "store: a split brings back a part that was removed from here");
    parts_.executors.background->Post([this, part] { DropPart(part); });
  }
  for (Begun& one : begun) {
    RUTILE_LOG(parts_.logger, kInfo, "a part of a region begins as one of its own",
               {"region", ToString(one.replica->region_id())},
               {"peer", ToString(one.replica->self())}, {"of", ToString(region.id)});
    GreetPeersOf(*one.replica->gate().region);
    one.replica->Start();
    if (one.newcomer.message) {
      one.replica->OnMessage(one.newcomer.from, *std::move(one.newcomer.message));
    }
    const bool scatters = parts.size() >= kManyParts && options_.replica.quiet_groups;
    if (leads || scatters) one.replica->LeadAtOnce(/*only_in_turn=*/scatters);
  }
}

void Store::DropPart(const Region& part) {
  const Status status = RemoveOrAbandonData(part.id, options_.machine_of(part)->Ranges(part));
  if (!status.ok()) return OnFailure(status);
  MutexLock lock(mutex_);
  if (!replicas_.contains(part.id)) region_map_.Release(part.id);
}

void Store::LeadParts(const std::vector<RegionId>& parts) {
  for (const RegionId part : parts) {
    if (const auto replica = Find(part)) replica->LeadAtOnce();
  }
}

std::vector<Region> Store::PartsSince(const RegionEpoch& known, const Region& region) const {
  std::vector<Region> parts = {region};
  MutexLock lock(mutex_);
  // What was split off lies before what keeps the id.
  for (RegionId id = region_map_.Before(region.id); id != RegionId() && parts.size() < kMostParts;
       id = region_map_.Before(id)) {
    const auto found = replicas_.find(id);
    if (found == replicas_.end()) break;
    const std::shared_ptr<const Region> part = found->second->gate().region;
    if (part->IsWaiting() || part->epoch.version <= known.version) break;
    parts.push_back(*part);
  }
  return parts;
}

}  // namespace rutile::store
