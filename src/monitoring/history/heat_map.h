#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "monitoring/history/key_load.h"

namespace rutile::monitoring {

// The request rates of key ranges over time.
struct HeatMap {
  // Up to this many rows begin at region boundaries, and as many at sampled keys.
  static constexpr std::size_t kRowsPerSource = 16;

  // A row covers the keys from its start up to the start of the next row.
  struct Row {
    std::string start = {};
    bool is_key = false;                             // The row holds one hot key alone.
    std::vector<std::optional<double>> values = {};  // It has one element for each column.
  };

  // Divides the keys into rows, and distributes each column's load over them. A column is absent if
  // nothing was measured. Rows begin at some of the sorted `boundaries`, which shows where the load
  // is among the data, and at sampled keys, which resolves a busy range within one region.
  static HeatMap Build(const std::vector<std::optional<KeyLoad>>& columns,
                       const std::vector<std::string>& boundaries);

  std::vector<Row> rows = {};  // They are in key order, and the first starts at the empty key.
  KeyRates hot_keys = {};      // The hottest keys, with their mean rates in the measured columns.
  double mean_rate = 0;        // The same mean for all keys together.
};

}  // namespace rutile::monitoring
