#include "status_port/feed_metrics.h"

#include <algorithm>
#include <cstddef>
#include <string_view>

#include "feed/feeds.h"

namespace rutile::rpc {

void CollectFeedMetrics(const feed::Statistics& feeds, MetricSnapshot* out) {
  std::size_t registrations = 0;
  std::size_t running_scans = 0;
  Duration max_lag = {};
  for (const feed::Statistics::Consumer& consumer : feeds.consumers) {
    registrations += consumer.registrations;
    running_scans += consumer.scans;
    if (!consumer.resolved_ts.IsZero()) max_lag = std::max(max_lag, consumer.lag);
  }
  out->AddGauge("tikv_cdc_grpc_connection_count", "Connected consumers of change feeds.",
                feeds.consumers.size());
  out->AddGauge("rutile_feed_registrations",
                "Registrations of change feed consumers, each for a key range of one region.",
                registrations);
  out->AddGauge("tikv_cdc_captured_region_total", "Regions on this node that change feeds watch.",
                feeds.regions);
  constexpr std::string_view kScans = "tikv_cdc_scan_tasks";
  constexpr std::string_view kScansHelp =
      "Incremental scans of change feeds that are waiting or running (type=ongoing), and all since "
      "the node started (type=total).";
  out->AddGauge(kScans, kScansHelp, running_scans, {{"type", "ongoing"}});
  out->AddGauge(kScans, kScansHelp, feeds.scans, {{"type", "total"}});
  out->AddGauge("tikv_cdc_min_resolved_ts_lag",
                "Milliseconds by which the lowest resolved timestamp of any change feed consumer "
                "is behind the TSO, or 0 if no consumer has one.",
                1000 * ToSeconds(max_lag));
  out->AddGauge("tikv_cdc_sink_memory_bytes",
                "Bytes of memory that the queued changes and registrations of change feeds use.",
                feeds.memory_bytes);
  out->AddGauge("tikv_cdc_sink_memory_capacity", "Memory limit of change feeds, in bytes.",
                feeds.memory_limit_bytes);
  out->AddCounter("rutile_feed_rows_total", "Rows that change feeds have delivered.", feeds.rows);
  out->AddCounter("rutile_feed_bytes_total", "Bytes that change feeds have delivered.",
                  feeds.bytes);
  out->AddCounter("rutile_feed_disconnects_total",
                  "Change feed consumers that were disconnected because they were too slow.",
                  feeds.disconnects);
  out->AddCounter("rutile_feed_late_rows_total",
                  "Commits that arrived below a resolved timestamp that a consumer had already "
                  "received. This should be zero.",
                  feeds.late_rows);
}

}  // namespace rutile::rpc
