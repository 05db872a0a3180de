#include "sim/faults/splits.h"

#include <utility>
#include <vector>

#include "codec/keys.h"
#include "kv/split_keys.h"
#include "schedule/region/merge_condition.h"
#include "store/store.h"

namespace rutile::sim {

using engine::ColumnFamily;

Splits::Splits(World& world, Cluster& cluster, const Options& options, std::uint64_t seed)
    : world_(world), cluster_(cluster), options_(options), random_(seed ^ 0x5B117u) {}

void Splits::Start() {
  if (options_.interval > Duration()) ScheduleNext();
}

void Splits::ScheduleNext() {
  const auto max_delay = static_cast<std::uint64_t>(2 * options_.interval.count());
  world_.After(Duration(static_cast<Duration::rep>(random_.Below(max_delay + 1))), [this] {
    if (stopped_) return;
    const std::size_t node = random_.Below(cluster_.size());
    random_.Below(100) < options_.merge_percent ? Merge(node) : Split(node);
    ScheduleNext();
  });
}

// Starts most of the merges that are possible on the node together, so that merges of adjacent
// regions conflict.
void Splits::Merge(std::size_t node) {
  if (!cluster_.is_up(node)) return;
  node::Node& running = *cluster_.node(node);
  const auto state = running.placement().View();
  for (const store::LeaseState& source : running.store().ListLeaderLeaseStates()) {
    for (const store::LeaseState& target : running.store().ListLeaseStates()) {
      if (!schedule::MayProposeMerge(*state, *source.region, *target.region) || random_.OneIn(3))
        continue;
      running.merger().StartMerge(source.region->id, target.region->id);
    }
  }
}

void Splits::Split(std::size_t node) {
  if (!cluster_.is_up(node)) return;
  node::Node& running = *cluster_.node(node);
  std::vector<store::LeaseState> led;
  std::size_t regions = 0;
  for (store::LeaseState& lease : running.store().ListLeaseStates()) {
    if (lease.region->id < store::kFirstUserRegion) continue;
    ++regions;
    if (lease.is_leader) led.push_back(std::move(lease));
  }
  if (led.empty() || regions >= options_.max_regions) return;
  const store::Region& region = *led[random_.Below(led.size())].region;
  std::vector<std::string> keys;
  for (std::uint64_t i = 1 + random_.Below(2); i > 0; --i) {
    const auto key = RandomSplitKey(*running.engine().GetSnapshot(), region);
    if (key && (keys.empty() || keys.back() < *key)) keys.push_back(*key);
  }
  if (keys.empty()) return;
  running.splitter().Split({.region = region.id, .epoch = region.epoch}, std::move(keys),
                           [](const store::SplitOutcome&) {});
}

std::optional<std::string> Splits::RandomSplitKey(const engine::Snapshot& snapshot,
                                                  const store::Region& region) {
  constexpr std::uint64_t kMaxRecords = 50;
  const ColumnFamily family = random_.OneIn(2) ? ColumnFamily::kDefault : ColumnFamily::kWrite;
  const auto iterator = snapshot.NewIterator(family, store::BoundsOf(region));
  iterator->Seek(store::BoundsOf(region).lower);
  for (std::uint64_t n = random_.Below(kMaxRecords); n > 0 && iterator->Valid(); --n) {
    iterator->Next();
  }
  if (!iterator->Valid()) return std::nullopt;
  Result<std::string> key = kv::AlignSplitKey(snapshot, codec::UserKey(iterator->key()));
  if (!key.ok() || key.value() <= region.start_key || !region.Contains(key.value())) {
    return std::nullopt;
  }
  return std::move(key).value();
}

}  // namespace rutile::sim
