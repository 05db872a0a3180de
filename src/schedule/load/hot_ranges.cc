#include "schedule/load/hot_ranges.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace rutile::schedule {
namespace {

using Sample = store::LoadSamples::Sample;

constexpr std::size_t kLeastSamples = 20;
// Of the work, on either side of a border that halves it.
constexpr double kLeastSide = 0.3;

struct KeyLoad {
  double share = 0;  // Of the region's work.
  double requests = 0;
};
using KeyLoads = std::map<std::string, KeyLoad>;

// Each sample stands for `rate` requests a second.
HotRange Sum(const std::vector<Sample>& samples, double rate, KeyLoads* keys) {
  HotRange range{.region = samples.front().region};
  for (const Sample& sample : samples) {
    (sample.is_write ? range.writes : range.reads) += rate;
    range.bytes += rate * static_cast<double>(sample.bytes);
    range.processors += rate * ToSeconds(sample.work);
  }
  for (const Sample& sample : samples) {
    KeyLoad& load = (*keys)[sample.key];
    load.share += rate * ToSeconds(sample.work) / range.processors;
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

bool Halves(const KeyLoads& keys, const std::string& border) {
  double before = 0;
  for (auto key = keys.begin(); key != keys.end() && key->first < border; ++key) {
    before += key->second.share;
  }
  return before >= kLeastSide && before <= 1 - kLeastSide;
}

std::string Middle(const KeyLoads& keys) {
  double before = 0;
  for (const auto& [key, load] : keys) {
    if (before + load.share / 2 >= 0.5) return key;
    before += load.share;
  }
  return {};
}

}  // namespace

std::vector<HotRange> HotRanges::Look(store::LoadSamples::Taken taken, Duration period) {
  std::map<RegionId, std::vector<Sample>> by_region;
  for (Sample& sample : taken.samples) by_region[sample.region].push_back(std::move(sample));
  std::map<RegionId, Candidate> before = std::exchange(candidates_, {});
  std::vector<HotRange> ranges;
  for (const auto& [region, samples] : by_region) {
    if (samples.size() < kLeastSamples) continue;
    KeyLoads keys;
    HotRange& range = ranges.emplace_back(Sum(samples, taken.weight / ToSeconds(period), &keys));
    if (hot_from_ == 0 || range.processors < hot_from_ || range.key) continue;
    Candidate candidate = std::move(before[region]);
    if (!Halves(keys, candidate.border)) candidate = {.border = Middle(keys)};
    candidate.held += period;
    if (candidate.held >= kHotFor) {
      range.split_at = std::move(candidate.border);
    } else {
      candidates_[region] = std::move(candidate);
    }
  }
  std::ranges::stable_sort(ranges, std::greater(), &HotRange::processors);
  return ranges;
}

}  // namespace rutile::schedule
