// The methods of Cluster that damage SSTs on the simulated disks.

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "codec/keys.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

void Cluster::DamageSst(std::size_t node, engine::DamagedSst sst) {
  sst.what = "damaged SST " + std::to_string(++damaged_ssts_);
  processes_[node].damage->push_back(std::move(sst));
}

void Cluster::DamageRecord(std::size_t node, std::size_t choice) {
  if (!is_up(node)) return;
  std::vector<std::pair<engine::ColumnFamily, std::vector<std::string>>> families;
  const auto snapshot = processes_[node].node->engine().GetSnapshot();
  for (const engine::ColumnFamily family :
       {engine::ColumnFamily::kDefault, engine::ColumnFamily::kLock,
        engine::ColumnFamily::kWrite}) {
    std::vector<std::string> keys;
    const auto iterator = snapshot->NewIterator(family, {});
    for (iterator->Seek(""); iterator->Valid(); iterator->Next())
      keys.emplace_back(iterator->key());
    if (!keys.empty()) families.emplace_back(family, std::move(keys));
  }
  if (families.empty()) return;
  SeededRandom random(choice);
  const auto& [family, keys] = families[random.Below(families.size())];
  const std::size_t bad = random.Below(keys.size());
  // A flush writes keys of all regions to one level 0 SST.
  const bool is_level0 = !random.OneIn(3);
  const std::size_t first = random.Below(bad + 1);
  const std::size_t last = is_level0 ? keys.size() - 1 : bad + random.Below(keys.size() - bad);
  DamageSst(node, {.family = family,
                   .first = is_level0 ? std::min(keys.front(), codec::DataKey("")) : keys[first],
                   .last = keys[last],
                   .bad_key = random.OneIn(4) ? std::string() : keys[bad],
                   .is_level0 = is_level0,
                   .scrub_steps = static_cast<int>(random.Below(2))});
}

void Cluster::RestoreSsts(std::size_t node) {
  if (processes_[node].damage->empty()) return;
  Kill(node);
  processes_[node].damage->clear();
}

std::vector<engine::UnreadableRange> Cluster::UnreadableRanges(std::size_t node) const {
  std::vector<engine::UnreadableRange> ranges = processes_[node].node->engine().LostRanges();
  for (const engine::DamagedSst& sst : *processes_[node].damage) {
    ranges.push_back(sst.Unreadable(/*for_scans=*/true));
  }
  return ranges;
}

std::size_t Cluster::unrepaired_damage(std::size_t node) const {
  const Process& process = processes_[node];
  return process.damage->size() +
         (process.node == nullptr ? 0 : process.node->engine().LostRanges().size());
}

}  // namespace rutile::sim
