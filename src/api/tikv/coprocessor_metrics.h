#pragma once

#include <cstddef>

#include "api/common/exec_details.h"
#include "base/diagnostics/metrics.h"
#include "mvcc/reader.h"
#include "rpc/dispatch/response_errors.h"

namespace rutile::rpc {

// Records the tasks of the coprocessor. A request has one task for each region that it names, and a
// stream has one for each page. There are no series until the first task has ended.
//
// Thread-safe.
class CoprocessorMetrics {
 public:
  CoprocessorMetrics();

  // Records a task that has ended, and the errors in its response.
  void Record(const ExecTimes& times, const mvcc::ReadStats& reads, std::size_t response_bytes,
              const ResponseErrors& errors);
  void Collect(MetricSnapshot* out) const;

 private:
  MetricRegistry registry_;
  Histogram& total_time_;
  Histogram& wait_time_;
  Histogram& handle_time_;
  Histogram& processed_keys_;
  Histogram& total_keys_;
  Counter& response_bytes_;
  Counter& locked_;
  Counter& busy_;
  Counter& region_errors_;
  Counter& other_errors_;
};

}  // namespace rutile::rpc
