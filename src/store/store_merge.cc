// How keys pass from the source of a merge to its target on one store: docs/design/merge.md.

#include <utility>

#include "base/diagnostics/probe.h"
#include "store/store.h"

namespace rutile::store {
namespace {

// Many merges then share one flush.
constexpr Duration kKeepSourceLog = Seconds(1);

}  // namespace

Room Store::MakeRoom(const Growth& growth) {
  const RegionId id = growth.target.absorbed;
  std::shared_ptr<Replica> source;
  MutexLock lock(mutex_);
  if (stopped_) return Room::kNotYet;
  if (const auto found = replicas_.find(id); found != replicas_.end()) source = found->second;
  if (!growth.source) {
    if (source == nullptr) return region_map_.Widen(growth.target) ? Room::kMade : Room::kNotYet;
    RUTILE_SOMETIMES(true, "store: a snapshot of the target ends a source");
    region_map_.Bequeath(id, growth.target);
    source->Retire();
    return Room::kNotYet;
  }
  const Room room = source == nullptr ? Room::kSourceLost : source->Yield(*growth.source->frozen);
  if (room != Room::kMade) return room;
  replicas_.erase(id);
  differences_.erase(id);
  tombstones_[id] = {.peer = growth.source->LastPeer(), .last = AsAbsorbed(*growth.source)};
  region_map_.Release(id);
  RUTILE_CHECK(region_map_.Claim(growth.target), ToString(growth.target));
  return Room::kMade;
}

// Its log stays until no crash can bring its descriptor back.
void Store::OnAbsorbed(const Region& source) {
  RUTILE_SOMETIMES(true, "store: a region is absorbed");
  RUTILE_LOG(parts_.logger, kInfo, "a region is merged into the next",
             {"region", ToString(source.id)}, {"into", ToString(source.frozen->target)});
  if (parts_.data_watcher != nullptr) parts_.data_watcher->Forget(source.id);
  auto bury = [this, id = source.id, self = source.PeerOn(options_.id)->id,
               written = parts_.engine.WrittenSequence()] {
    sender_->Forget(id);
    if (parts_.engine.DurableSequence() < written) {
      if (Status status = parts_.engine.Flush(); !status.ok()) return OnFailure(status);
    }
    EndDestruction(id, {.self = self});
  };
  parts_.executors.background->PostAfter(kKeepSourceLog, std::move(bury));
}

bool Store::AwaitsSource(const Freeze& freeze) const {
  MutexLock lock(mutex_);
  const auto found = replicas_.find(freeze.target);
  if (found == replicas_.end()) return false;
  const GateState target = found->second->gate();
  return !target.is_retired && target.region->epoch == freeze.epoch;
}

}  // namespace rutile::store
