#include "sim/faults/splits.h"

#include <vector>

#include "codec/keys.h"
#include "kv/split_keys.h"

namespace rutile::sim {

using engine::Family;

Splits::Splits(World& world, Cluster& cluster, const Options& options, std::uint64_t seed)
    : world_(world), cluster_(cluster), options_(options), random_(seed ^ 0x5B117u) {}

void Splits::Start() {
  if (options_.interval > Duration()) Next();
}

void Splits::Next() {
  const auto most = static_cast<std::uint64_t>(2 * options_.interval.count());
  world_.After(Duration(static_cast<Duration::rep>(random_.Below(most + 1))), [this] {
    if (stopped_) return;
    const std::size_t node = random_.Below(cluster_.size());
    random_.Below(100) < options_.merge_percent ? Merge(node) : Split(node);
    Next();
  });
}

// All that could, so that neighbors get in each other's way.
void Splits::Merge(std::size_t node) {
  if (!cluster_.is_up(node)) return;
  node::Node& running = *cluster_.node(node);
  for (const store::GateState& source : running.store().LedGates()) {
    for (const store::GateState& target : running.store().Gates()) {
      if (!CanMerge(*source.region, *target.region) || random_.OneIn(3)) continue;
      running.merger().Begin(source.region->id, target.region->id);
    }
  }
}

void Splits::Split(std::size_t node) {
  if (!cluster_.is_up(node)) return;
  node::Node& running = *cluster_.node(node);
  std::vector<store::GateState> led;
  std::size_t regions = 0;
  for (store::GateState& gate : running.store().Gates()) {
    if (gate.region->id < store::kFirstUserRegion) continue;
    ++regions;
    if (gate.is_leader) led.push_back(std::move(gate));
  }
  if (led.empty() || regions >= options_.most_regions) return;
  const store::Region& region = *led[random_.Below(led.size())].region;
  std::vector<std::string> keys;
  for (std::uint64_t i = 1 + random_.Below(2); i > 0; --i) {
    const auto key = AnyKey(*running.engine().GetSnapshot(), region);
    if (key && (keys.empty() || keys.back() < *key)) keys.push_back(*key);
  }
  if (keys.empty()) return;
  running.splitter().Split({.region = region.id, .epoch = region.epoch}, std::move(keys),
                           [](const store::SplitOutcome&) {});
}

std::optional<std::string> Splits::AnyKey(const engine::Snapshot& snapshot,
                                          const store::Region& region) {
  constexpr std::uint64_t kMostRecords = 50;
  const Family family = random_.OneIn(2) ? Family::kDefault : Family::kWrite;
  const auto iterator = snapshot.NewIterator(family, store::BoundsOf(region));
  iterator->Seek(store::BoundsOf(region).lower);
  for (std::uint64_t n = random_.Below(kMostRecords); n > 0 && iterator->Valid(); --n) {
    iterator->Next();
  }
  if (!iterator->Valid()) return std::nullopt;
  std::string border = kv::AlignedBorder(codec::UserKey(iterator->key()), /*is_encoded=*/true);
  if (border <= region.start_key || !region.Contains(border)) return std::nullopt;
  return border;
}

}  // namespace rutile::sim
