#include "api/tikv/coprocessor_metrics.h"

#include "proto/errorpb.pb.h"

namespace rutile::rpc {
namespace {

Histogram& AddScanKeys(MetricRegistry& registry, const char* kind) {
  return registry.AddHistogram(
      "tikv_coprocessor_scan_keys",
      "Keys that a coprocessor task has read (processed_keys), and versions examined (total).",
      Buckets::Exponential(1, 2, 20), {{"kind", kind}});
}

Counter& AddTaskErrors(MetricRegistry& registry, const char* reason) {
  return registry.AddCounter("tikv_coprocessor_request_error", "Coprocessor tasks that failed.",
                             {{"reason", reason}});
}

}  // namespace

CoprocessorMetrics::CoprocessorMetrics()
    : total_time_(registry_.AddHistogram("tikv_coprocessor_request_duration_seconds",
                                         "Time from the start of a coprocessor task to its end.",
                                         Buckets::Latency())),
      wait_time_(
          registry_.AddHistogram("tikv_coprocessor_request_wait_seconds",
                                 "Time that a coprocessor task waited for a snapshot and a thread.",
                                 Buckets::Latency(), {{"type", "all"}})),
      handle_time_(registry_.AddHistogram("tikv_coprocessor_request_handle_seconds",
                                          "Time for which a coprocessor task ran.",
                                          Buckets::Latency())),
      processed_keys_(AddScanKeys(registry_, "processed_keys")),
      total_keys_(AddScanKeys(registry_, "total")),
      response_bytes_(registry_.AddCounter("tikv_coprocessor_response_bytes",
                                           "Bytes in the results of coprocessor tasks.")),
      locked_(AddTaskErrors(registry_, "meet_lock")),
      busy_(AddTaskErrors(registry_, "server_is_busy")),
      region_errors_(AddTaskErrors(registry_, "region_error")),
      other_errors_(AddTaskErrors(registry_, "other")) {}

void CoprocessorMetrics::Record(const ExecTimes& times, const mvcc::ReadStats& reads,
                                std::size_t response_bytes, const ResponseErrors& errors) {
  total_time_.Observe(times.total);
  wait_time_.Observe(times.wait);
  handle_time_.Observe(times.process);
  processed_keys_.Observe(reads.keys);
  total_keys_.Observe(reads.versions);
  response_bytes_.Add(response_bytes);
  if (errors.region != nullptr) {
    (errors.region->has_server_is_busy() ? busy_ : region_errors_).Add();
  } else if (errors.any()) {
    (errors.is_locked ? locked_ : other_errors_).Add();
  }
}

void CoprocessorMetrics::Collect(MetricSnapshot* out) const {
  if (total_keys_.Read().count > 0) registry_.Collect(out);
}

}  // namespace rutile::rpc
