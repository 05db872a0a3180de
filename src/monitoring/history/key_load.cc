#include "monitoring/history/key_load.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace rutile::monitoring {
namespace {

double SumOfRates(const KeyRates& rates) {
  double sum = 0;
  for (const auto& [key, rate] : rates) sum += rate;
  return sum;
}

// Reduces `rates` to at most kMaxPoints keys with the same total.
KeyRates QuantilePoints(const KeyRates& rates) {
  const bool fits = rates.size() <= KeyLoad::kMaxPoints;
  const double step = SumOfRates(rates) / KeyLoad::kMaxPoints;
  KeyRates points;
  double before = 0;
  for (const auto& [key, rate] : rates) {
    // A key gets one step for each midpoint of a step that falls within its own requests.
    const double kept =
        fits ? rate : step * (std::round((before + rate) / step) - std::round(before / step));
    if (kept > 0) points[key.substr(0, KeyLoad::kMaxKeyBytes)] += kept;
    before += rate;
  }
  return points;
}

// Keeps the hottest of `load.hot` that reach `min_hot_rate`, and turns all else into points.
KeyLoad ReduceLoad(KeyLoad load, double min_hot_rate) {
  const double threshold = std::max(min_hot_rate, load.total() * KeyLoad::kMinHotShare);
  std::vector<std::pair<std::string, double>> candidates(load.hot.begin(), load.hot.end());
  std::ranges::stable_sort(candidates, {}, [](const auto& one) { return -one.second; });
  KeyLoad reduced;
  for (const auto& [key, rate] : candidates) {
    const bool is_hot = rate >= threshold && reduced.hot.size() < KeyLoad::kMaxHotKeys &&
                        reduced.hot.try_emplace(key.substr(0, KeyLoad::kMaxKeyBytes), rate).second;
    if (!is_hot) load.points[key] += rate;
  }
  reduced.points = QuantilePoints(load.points);
  return reduced;
}

}  // namespace

KeyLoad KeyLoad::Summarize(const KeyRates& rates, double min_hot_rate) {
  return ReduceLoad({.hot = rates}, min_hot_rate);
}

KeyLoad KeyLoad::Mean(const std::vector<KeyLoad>& loads) {
  KeyLoad sum;
  for (const KeyLoad& load : loads) sum.Add(load, 1 / static_cast<double>(loads.size()));
  return ReduceLoad(std::move(sum), /*min_hot_rate=*/0);
}

void KeyLoad::Add(const KeyLoad& other, double factor) {
  for (const auto& [key, rate] : other.hot) hot[key] += rate * factor;
  for (const auto& [key, rate] : other.points) points[key] += rate * factor;
}

double KeyLoad::total() const { return SumOfRates(hot) + SumOfRates(points); }

}  // namespace rutile::monitoring
