#pragma once

#include <cstddef>

#include "base/diagnostics/metrics.h"
#include "base/time.h"
#include "monitoring/history/sample.h"

namespace rutile::monitoring {

// Derives the values of all series from two snapshots of a node's metrics, which were taken
// `elapsed` apart. `cpus` is the number of CPUs that the node may use. The time and the key loads
// of the result are left empty. A pure function. REQUIRES: `elapsed` and `cpus` are positive.
Sample MeasureSeries(const MetricSnapshot& before, const MetricSnapshot& after, Duration elapsed,
                     std::size_t cpus);

}  // namespace rutile::monitoring
