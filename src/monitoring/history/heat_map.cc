#include "monitoring/history/heat_map.h"

#include <algorithm>
#include <iterator>
#include <set>

namespace rutile::monitoring {
namespace {

// Adds evenly spaced elements of `keys` to `starts`. It skips the first, which begins the first
// row.
void PickRowStarts(const std::vector<std::string>& keys, std::set<std::string>* starts) {
  const std::size_t count = std::min(keys.size(), HeatMap::kRowsPerSource);
  for (std::size_t i = 1; i < count; ++i) {
    starts->insert(keys[i * keys.size() / count].substr(0, KeyLoad::kMaxKeyBytes));
  }
}

KeyRates HottestKeys(const KeyRates& rates) {
  std::vector<std::pair<std::string, double>> keys(rates.begin(), rates.end());
  std::ranges::stable_sort(keys, {}, [](const auto& one) { return -one.second; });
  keys.resize(std::min(keys.size(), KeyLoad::kMaxHotKeys));
  return {keys.begin(), keys.end()};
}

}  // namespace

HeatMap HeatMap::Build(const std::vector<std::optional<KeyLoad>>& columns,
                       const std::vector<std::string>& boundaries) {
  const auto measured = static_cast<double>(
      std::ranges::count_if(columns, [](const auto& column) { return column.has_value(); }));
  KeyLoad mean;
  std::vector<std::optional<double>> zeros;
  for (const std::optional<KeyLoad>& column : columns) {
    if (column) mean.Add(*column, 1 / measured);
    zeros.push_back(column ? std::optional(0.0) : std::nullopt);
  }
  HeatMap map{.hot_keys = HottestKeys(mean.hot), .mean_rate = mean.total()};

  std::vector<std::string> sampled;
  sampled.reserve(mean.points.size());
  for (const auto& [key, rate] : mean.points) sampled.push_back(key);
  std::set<std::string> starts = {""};
  PickRowStarts(boundaries, &starts);
  PickRowStarts(sampled, &starts);
  for (const auto& [key, rate] : map.hot_keys) starts.insert({key, key + '\0'});
  for (const std::string& start : starts) {
    map.rows.push_back({.start = start, .is_key = map.hot_keys.contains(start), .values = zeros});
  }

  for (std::size_t i = 0; i < columns.size(); ++i) {
    if (!columns[i]) continue;
    for (const KeyRates* rates : {&columns[i]->hot, &columns[i]->points}) {
      for (const auto& [key, rate] : *rates) {
        *std::prev(std::ranges::upper_bound(map.rows, key, {}, &Row::start))->values[i] += rate;
      }
    }
  }
  return map;
}

}  // namespace rutile::monitoring
