// Damaged data: how a store learns of them, and how a replica that gives up its own begins anew.
//
// On disk the order is: the log, which then is empty and says what was acknowledged; the data, with
// the descriptor last. After a crash in between the next start finds a descriptor beside an empty
// log, and removes what is left.

#include <algorithm>
#include <utility>

#include "store/peer_message.h"
#include "store/store.h"

namespace rutile::store {

DamageRepair::Parts Store::RepairParts() {
  return {.engine = parts_.engine,
          .executor = *parts_.executors.background,
          .clock = parts_.clock,
          .logger = parts_.logger,
          .with_regions =
              [this](const std::function<void(RegionMap&)>& use) {
                MutexLock lock(mutex_);
                use(region_map_);
              },
          .inspect = [this](RegionId region) { return Inspect(region); },
          .set_state =
              [this](RegionId region, DataState state) {
                if (const auto replica = Find(region)) replica->OnDamage(state);
              },
          .on_failure = [this](const Status& status) { OnFailure(status); }};
}

DamageRepair::ReplicaFacts Store::Inspect(RegionId region) {
  MutexLock lock(mutex_);
  const auto found = replicas_.find(region);
  if (found == replicas_.end()) return {};
  const Replica& replica = *found->second;
  const GateState gate = replica.gate();
  if (gate.is_retired) return {};
  DamageRepair::ReplicaFacts facts{.has_data = !gate.region->IsWaiting(),
                                   .is_leader = gate.is_leader};
  const auto differs = differences_.find(region);
  if (replica.is_stuck()) {
    facts.defect = "the replica of region " + ToString(region) + " cannot apply its log";
  } else if (differs != differences_.end() && replica.installed() < differs->second) {
    facts.defect = "region " + ToString(region) + " has other data here than on most nodes";
  }
  return facts;
}

bool Store::IsRebuilding() const {
  MutexLock lock(mutex_);
  return std::ranges::any_of(newcomers_,
                             [](const auto& one) { return one.second.recovered.has_value(); }) ||
         std::ranges::any_of(replicas_,
                             [](const auto& one) { return one.second->log_hint().impaired; });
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
  repair_.OnDefect(region);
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
  repair_.Discard(region, std::move(ranges), [this, region, self, state] {
    Status status = RemoveData(region, {});
    if (status.ok()) status = receiver_->Forget(region);
    if (!status.ok()) return OnFailure(status);
    // Nothing that takes time comes between the replica's first look at the clock and its next.
    parts_.executors.background->Post(
        [this, region, self, state] { BeginAnew(region, self, state); });
  });
}

Status Store::RemoveOrAbandonData(RegionId region, const std::vector<DataRange>& ranges) {
  Status status = RemoveData(region, ranges);
  if (status.code() != Code::kCorruption) return status;
  RUTILE_RETURN_IF_ERROR(repair_.Abandon(region, ranges));
  return RemoveData(region, {});
}

void Store::BeginAnew(RegionId region, PeerId self, const raft::HardState& state) {
  BeginWaiting({.id = region}, self, {.log = {.peer = self, .state = EncodeHardState(state)}});
  beat_->NoteTrouble();  // Its leader may sleep.
}

}  // namespace rutile::store
