// Damaged data: how a store learns of them, and how a replica that gives up its own begins anew.
//
// On disk the order is: the log, which then is empty and says what was acknowledged; the data, with
// the descriptor last. After a crash in between the next start finds a descriptor beside an empty
// log, and removes what is left.

#include <algorithm>
#include <utility>

#include "base/probe.h"
#include "codec/keys.h"
#include "store/peer_message.h"
#include "store/store.h"

namespace rutile::store {
namespace {

constexpr Duration kLookForDamageEvery = Seconds(4);
constexpr Duration kAwaitReaders = Milliseconds(100);

constexpr Duration kAwaitOthers = Seconds(1);

}  // namespace

void Store::LookForDamage() {
  parts_.executors.background->PostAfter(kLookForDamageEvery, [this] { LookForDamage(); });
  std::vector<engine::Damage> found = parts_.engine.FindDamage();
  std::vector<std::shared_ptr<Replica>> replicas;
  std::vector<std::string> known;
  std::map<RegionId, Index> differences;
  {
    MutexLock lock(mutex_);
    if (found.empty() && damage_.empty() && differences_.empty()) return;
    for (const auto& [id, replica] : replicas_) {
      replicas.push_back(replica);
      const auto differs = differences_.find(id);
      if (differs == differences_.end() || replica->installed() < differs->second) continue;
      differences_.erase(differs);
    }
    differences = differences_;
    for (const engine::Damage& damage : damage_) known.push_back(damage.what);
    damage_ = found;
  }
  for (const engine::Damage& damage : found) {
    if (std::find(known.begin(), known.end(), damage.what) != known.end()) continue;
    RUTILE_LOG(parts_.logger, kError, "the disk has damaged data", {"what", damage.what},
               {"do", "check the disk"});
  }
  for (const auto& replica : replicas) {
    // Placement keeps what its state machine has; one that waits has nothing yet.
    const GateState gate = replica->gate();
    if (gate.region->id < kFirstUserRegion || gate.region->IsWaiting()) continue;
    const std::vector<DataRange> ranges = replica->machine().Ranges(*gate.region);
    replica->OnDamage(differences.contains(gate.region->id) ||
                      std::any_of(found.begin(), found.end(), [&](const engine::Damage& damage) {
                        return Concerns(damage, ranges);
                      }));
  }
}

std::vector<std::string> Store::damage() const {
  MutexLock lock(mutex_);
  std::vector<std::string> all;
  for (const engine::Damage& damage : damage_) all.push_back(damage.what);
  for (const auto& [region, at] : differences_) {
    all.push_back("region " + ToString(region) + " has other data here than on most nodes");
  }
  return all;
}

void Store::OnDifference(RegionId region, PeerId peer, Index at) {
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica == nullptr || replica->self() != peer || region < kFirstUserRegion) return;
  if (replica->gate().region->IsWaiting() || replica->installed() >= at) return;
  RUTILE_LOG(parts_.logger, kError, "the replica here has other data than most",
             {"region", ToString(region)}, {"peer", ToString(peer)},
             {"do", "check the memory and the disk of this machine"});
  {
    MutexLock lock(mutex_);
    differences_[region] = at;
  }
  replica->OnDamage(true);
}

void Store::OnStartsOver(const Region& applied, PeerId self, const raft::HardState& state) {
  parts_.executors.background->Post([this, applied, self, state] {
    const RegionId region = applied.id;
    sender_->Forget(region);
    if (parts_.data_watcher != nullptr) parts_.data_watcher->Forget(region);
    // What was split off from it does not come back with its log.
    if (Status status = parts_.engine.Flush(); !status.ok()) return OnFailure(status);
    EmptyLog(region, self, state,
             [this, applied, self, state] { RemoveDamaged(applied, self, state); });
  });
}

void Store::EmptyLog(RegionId region, PeerId self, const raft::HardState& state, Task then) {
  logs_->WriterOf(region).Submit({.region = region,
                                  .peer = self,
                                  .term = state.term,
                                  .reset = true,
                                  .state = EncodeHardState(state)},
                                 [this, then = std::move(then)]() mutable {
                                   parts_.executors.background->Post(std::move(then));
                                 });
}

void Store::RemoveDamaged(const Region& applied, PeerId self, const raft::HardState& state) {
  const RegionId region = applied.id;
  const std::shared_ptr<Replica> old = Find(region);
  if (old == nullptr) return;  // The store has stopped: the next start goes on.
  // One that waits does not know yet which keys are its own, and has none.
  std::vector<DataRange> ranges;
  if (!applied.IsWaiting()) ranges = old->machine().Ranges(applied);
  given_up_.Add(region, std::move(ranges), [this, region, self, state] {
    if (Status status = receiver_->Forget(region); !status.ok()) return OnFailure(status);
    // Nothing that takes time comes between the replica's first look at the clock and its next.
    parts_.executors.background->Post(
        [this, region, self, state] { BeginAnew(region, self, state); });
  });
  DiscardGivenUp();
}

void Store::DiscardGivenUp() {
  std::vector<GivenUpData::Group> groups;
  {
    MutexLock lock(mutex_);
    groups = given_up_.Take(damage_, region_map_);
  }
  for (GivenUpData::Group& group : groups) {
    const RegionId first = group.regions.front();
    DiscardData(first, std::move(group.ranges),
                [this, regions = std::move(group.regions), then = std::move(group.then)]() mutable {
                  for (const RegionId region : regions) {
                    if (Status status = RemoveData(region, {}); !status.ok()) {
                      return OnFailure(status);
                    }
                  }
                  for (Task& task : then) task();
                });
  }
  if (given_up_.empty() || std::exchange(awaits_others_, true)) return;
  parts_.executors.background->PostAfter(kAwaitOthers, [this] {
    awaits_others_ = false;
    DiscardGivenUp();
  });
}

void Store::DiscardData(RegionId region, std::vector<DataRange> ranges, Task done,
                        std::uint64_t since) {
  if (since == 0) {
    // A write, by which snapshots are told apart. Nobody needs the position any more.
    engine::WriteBatch batch;
    batch.Delete(engine::Family::kMeta, codec::AppliedKey(region));
    if (Status status = parts_.engine.Write(batch); !status.ok()) return OnFailure(status);
    since = parts_.engine.WrittenSequence();
  }
  if (parts_.engine.HasSnapshotBefore(since)) {
    return parts_.executors.background->PostAfter(
        kAwaitReaders,
        [this, since, region, ranges = std::move(ranges), done = std::move(done)]() mutable {
          DiscardData(region, std::move(ranges), std::move(done), since);
        });
  }
  if (Status status = DiscardNow(region, ranges); !status.ok()) {
    return OnFailure(
        std::move(status).WithContext("the damaged data of region " + ToString(region)));
  }
  done();
}

Status Store::DiscardNow(RegionId region, const std::vector<DataRange>& ranges) {
  for (const DataRange& range : ranges) {
    RUTILE_RETURN_IF_ERROR(parts_.engine.Discard(range.family, range.begin, range.end));
  }
  return RemoveData(region, {});
}

void Store::BeginAnew(RegionId region, PeerId self, const raft::HardState& state) {
  BeginWaiting({.id = region}, self, {.log = {.peer = self, .state = EncodeHardState(state)}});
  beat_->NoteTrouble();  // Its leader may sleep.
}

}  // namespace rutile::store
