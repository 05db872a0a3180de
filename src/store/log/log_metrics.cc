#include "store/log/log_metrics.h"

namespace rutile::store {

LogMetrics::LogMetrics()
    : commit_time(registry_.AddHistogram("tikv_raftstore_commit_log_duration_seconds",
                                         "How long proposals took to be committed.",
                                         Buckets::Latency())),
      apply_wait(registry_.AddHistogram("tikv_raftstore_apply_wait_time_duration_secs",
                                        "How long committed entries waited for apply to begin.",
                                        Buckets::Latency())),
      apply_time(registry_.AddHistogram("tikv_raftstore_apply_log_duration_seconds",
                                        "How long it took to apply a batch of entries.",
                                        Buckets::Latency())),
      read_time(registry_.AddHistogram(
          "rutile_read_duration_seconds",
          "How long the store took to serve a read; one in 17 is sampled.", Buckets::Latency())),
      messages(registry_.AddCounter("rutile_peer_messages_received_total",
                                    "Messages of any type received from other nodes.")),
      appends(registry_.AddCounter("rutile_log_appends_total",
                                   "Messages with entries that were sent to followers.")),
      cold_reads(registry_.AddCounter("tikv_raftstore_entry_fetches",
                                      "Entries for followers, found in memory or read from disk.",
                                      {{"type", "async_fetch"}})),
      cold_reads_found(
          registry_.AddCounter("rutile_log_cold_reads_found_total",
                               "Log reads from disk for followers that found entries.")) {
  registry_.AddCallback(MetricRegistry::Kind::kCounter, "tikv_raftstore_entry_fetches",
                        "Entries for followers, found in memory or read from disk.",
                        [this] {
                          const std::uint64_t sent = appends.value();
                          const std::uint64_t cold = cold_reads_found.value();
                          return static_cast<double>(sent - (cold < sent ? cold : sent));
                        },
                        {{"type", "hit"}});
}

}  // namespace rutile::store
