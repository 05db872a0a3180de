#include "schedule/load/key_counter.h"

#include <algorithm>
#include <cstddef>
#include <utility>

namespace rutile::schedule {
namespace {

// Entries outlive their replicas, so their number is bounded.
constexpr std::size_t kMaxKeyCounts = 200'000;

}  // namespace

KeyCounter::KeyCounter(Deps deps) : deps_(std::move(deps)) {}

std::map<RegionId, std::uint64_t> KeyCounter::Count(std::vector<RegionId> regions,
                                                    Instant deadline) {
  std::ranges::stable_partition(regions, [this](RegionId id) { return !Find(id); });
  std::map<RegionId, std::uint64_t> keys;
  std::vector<RegionId> late;
  Entry total;
  for (const RegionId id : regions) {
    const std::optional<store::LeaseState> replica = deps_.find_replica(id);
    if (!replica || !replica->has_consistent_data || replica->region->IsUninitialized()) continue;
    std::optional<Entry> entry = Find(id);
    if (!entry || entry->applied != replica->applied) {
      if (deps_.clock.Now() >= deadline) {
        late.push_back(id);
        continue;
      }
      const Result<std::uint64_t> counted = deps_.count_keys(*replica->region);
      if (!counted.ok()) continue;
      entry = {.applied = replica->applied, .keys = counted.value()};
    }
    // A reported size lags behind the data, so it may change while the count does not.
    entry->bytes = deps_.bytes_of(id);
    Remember(id, *entry);
    keys[id] = entry->keys;
    total.keys += entry->keys;
    total.bytes += entry->bytes;
  }
  for (const RegionId id : late) {
    const std::optional<Entry> last = Find(id);
    const Entry& basis = last && last->bytes > 0 ? *last : total;
    if (basis.bytes == 0) continue;
    const double keys_per_byte = static_cast<double>(basis.keys) / static_cast<double>(basis.bytes);
    keys[id] = static_cast<std::uint64_t>(keys_per_byte * static_cast<double>(deps_.bytes_of(id)));
  }
  return keys;
}

std::optional<KeyCounter::Entry> KeyCounter::Find(RegionId region) const {
  MutexLock lock(mutex_);
  const auto found = entries_.find(region);
  return found == entries_.end() ? std::nullopt : std::optional(found->second);
}

void KeyCounter::Remember(RegionId region, const Entry& entry) {
  MutexLock lock(mutex_);
  if (entries_.size() >= kMaxKeyCounts) entries_.clear();
  entries_[region] = entry;
}

}  // namespace rutile::schedule
