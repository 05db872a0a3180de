#include "placement/tso/wall_clocks.h"

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <vector>

namespace rutile::placement {
namespace {

constexpr std::size_t kMaxSamples = 5;
constexpr Duration kMaxSampleAge = Seconds(10);

std::int64_t Millis(Instant now) { return ToMilliseconds(now.time_since_epoch()); }

// Returns the lower median. REQUIRES: `values` is not empty.
std::int64_t Median(std::vector<std::int64_t> values) {
  const auto middle = values.begin() + static_cast<std::ptrdiff_t>((values.size() - 1) / 2);
  std::nth_element(values.begin(), middle, values.end());
  return *middle;
}

}  // namespace

std::optional<MajorityTime> ClockReadings::Majority() const {
  const std::size_t quorum = nodes / 2 + 1;
  if (wall_ms.size() < quorum) return std::nullopt;
  return MajorityTime{.earliest_ms = wall_ms[wall_ms.size() - quorum],
                      .latest_ms = wall_ms[quorum - 1]};
}

void WallClocks::Record(StoreId store, std::uint64_t wall_ms, Instant now) {
  std::deque<Sample>& samples = samples_[store];
  // The monotonic clock may have jumped since the earlier samples.
  if (!samples.empty() && samples.back().at + kMaxSampleAge < now) samples.clear();
  samples.push_back({.at = now, .offset_ms = static_cast<std::int64_t>(wall_ms) - Millis(now)});
  if (samples.size() > kMaxSamples) samples.pop_front();
}

std::map<StoreId, std::int64_t> WallClocks::Offsets(Instant now) const {
  std::map<StoreId, std::int64_t> offsets;
  for (const auto& [store, samples] : samples_) {
    if (samples.back().at + kMaxSampleAge < now) continue;
    offsets[store] =
        std::max_element(samples.begin(), samples.end(), [](const Sample& a, const Sample& b) {
          return a.offset_ms < b.offset_ms;
        })->offset_ms;
  }
  return offsets;
}

ClockReadings WallClocks::Read(const std::vector<StoreId>& nodes, Instant now) const {
  const std::map<StoreId, std::int64_t> offsets = Offsets(now);
  ClockReadings readings{.nodes = nodes.size()};
  for (const StoreId store : nodes) {
    const auto offset = offsets.find(store);
    if (offset == offsets.end()) continue;
    readings.wall_ms.push_back(
        static_cast<std::uint64_t>(std::max<std::int64_t>(offset->second + Millis(now), 0)));
  }
  std::ranges::sort(readings.wall_ms);
  return readings;
}

std::optional<std::int64_t> WallClocks::SkewMs(StoreId store, Instant now) const {
  const std::map<StoreId, std::int64_t> offsets = Offsets(now);
  const auto own = offsets.find(store);
  if (own == offsets.end() || offsets.size() < 2) return std::nullopt;
  std::vector<std::int64_t> others;
  std::size_t agree = 0;
  for (const auto& [other, offset] : offsets) {
    if (other == store) continue;
    others.push_back(offset);
    if (std::abs(offset - own->second) <= kMaxSkewMs) ++agree;
  }
  if (2 * agree >= others.size()) return std::nullopt;
  return own->second - Median(std::move(others));
}

}  // namespace rutile::placement
