#pragma once

#include "base/diagnostics/metrics.h"

namespace rutile::feed {
struct Statistics;
}  // namespace rutile::feed

namespace rutile::rpc {

// Adds the metrics of a node's change feeds. Consumers are not labels, because their number and
// their names are up to clients. The node's status lists them.
void CollectFeedMetrics(const feed::Statistics& feeds, MetricSnapshot* out);

}  // namespace rutile::rpc
