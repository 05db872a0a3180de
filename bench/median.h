#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

namespace rutile::bench {

// Returns the median of `values`, or zero if there are none.
inline double Median(std::vector<double> values) {
  if (values.empty()) return 0;
  const auto middle = values.begin() + static_cast<std::ptrdiff_t>(values.size() / 2);
  std::nth_element(values.begin(), middle, values.end());
  return *middle;
}

}  // namespace rutile::bench
