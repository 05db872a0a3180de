#include "schedule/load/hot_ranges.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace rutile::schedule {
namespace {

using Sample = store::LoadSamples::Sample;

// A region with fewer samples in a period is ignored.
constexpr std::size_t kMinSamples = 20;
// A split is balanced if each side gets at least this fraction of the load.
constexpr double kMinSideShare = 0.3;

struct KeyLoad {
  double share = 0;  // The key's fraction of the region's CPU time.
  double requests = 0;
};
using KeyLoads = std::map<std::string, KeyLoad>;

// Sums the samples of one region, in total and by key. Each sample stands for `rate` requests per
// second.
HotRange Summarize(const std::vector<Sample>& samples, double rate, KeyLoads* keys) {
  HotRange range{.region = samples.front().region};
  for (const Sample& sample : samples) {
    (sample.is_write ? range.writes : range.reads) += rate;
    range.bytes += rate * static_cast<double>(sample.bytes);
    range.cpus += rate * ToSeconds(sample.work);
  }
  for (const Sample& sample : samples) {
    KeyLoad& load = (*keys)[sample.key];
    load.share += rate * ToSeconds(sample.work) / range.cpus;
    load.requests += rate;
  }
  const auto hottest =
      std::ranges::max_element(*keys, {}, [](const auto& key) { return key.second.share; });
  if (hottest->second.share >= 0.5) {
    range.key = hottest->first;
    range.key_requests = hottest->second.requests;
  }
  return range;
}

bool IsBalancedSplit(const KeyLoads& keys, const std::string& split_key) {
  double before = 0;
  for (auto key = keys.begin(); key != keys.end() && key->first < split_key; ++key) {
    before += key->second.share;
  }
  return before >= kMinSideShare && before <= 1 - kMinSideShare;
}

// Returns the split key that divides the load most evenly.
std::string MedianKey(const KeyLoads& keys) {
  double before = 0;
  for (const auto& [key, load] : keys) {
    if (before + load.share / 2 >= 0.5) return key;
    before += load.share;
  }
  return {};
}

}  // namespace

std::vector<HotRange> HotRanges::Analyze(store::LoadSamples::Batch taken, Duration period) {
  std::map<RegionId, std::vector<Sample>> by_region;
  for (Sample& sample : taken.samples) by_region[sample.region].push_back(std::move(sample));
  std::map<RegionId, Candidate> before = std::exchange(candidates_, {});
  std::vector<HotRange> ranges;
  for (const auto& [region, samples] : by_region) {
    if (samples.size() < kMinSamples) continue;
    KeyLoads keys;
    HotRange& range =
        ranges.emplace_back(Summarize(samples, taken.weight / ToSeconds(period), &keys));
    if (hot_cpus_ == 0 || range.cpus < hot_cpus_ || range.key) continue;
    // Keep the previous split key while it still balances the load. A new key restarts the timer.
    Candidate candidate = std::move(before[region]);
    if (!IsBalancedSplit(keys, candidate.split_key)) candidate = {.split_key = MedianKey(keys)};
    candidate.held += period;
    if (candidate.held >= kMinHotDuration) {
      range.split_at = std::move(candidate.split_key);
    } else {
      candidates_[region] = std::move(candidate);
    }
  }
  std::ranges::stable_sort(ranges, std::greater(), &HotRange::cpus);
  return ranges;
}

}  // namespace rutile::schedule
