#pragma once

#include <string>

#include "base/diagnostics/metrics.h"
#include "node/node.h"
#include "wal/wal.h"

namespace rutile::rpc {

// Records metrics about the batches that the Raft log writer syncs. Thread-safe.
class LogMetrics {
 public:
  LogMetrics();

  // Records a batch that was written and synced. It is meant for
  // node::Node::Environment::on_log_batch.
  void OnBatch(const wal::LogWriter::BatchReport& report);
  const MetricRegistry& registry() const { return registry_; }

 private:
  MetricRegistry registry_;
  Counter& batches_;
  Counter& writes_;
  Counter& bytes_;
  Histogram& batch_bytes_;
  Histogram& batch_regions_;
  Histogram& sync_time_;
  Histogram& wait_time_;
};

// Adds the current metrics of a node and of this process to `metrics`. It may be called from any
// thread, and may take several milliseconds.
void CollectNodeMetrics(node::Node& node, MetricSnapshot* metrics);
// Returns the same metrics in Prometheus' text format.
std::string RenderNodeMetrics(node::Node& node);

}  // namespace rutile::rpc
