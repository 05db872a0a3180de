#pragma once

#include <string>

#include "api/br/backup/backup_spec.h"
#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "base/mutex.h"
#include "base/status.h"
#include "proto/brpb.pb.h"

namespace rutile::br {

// Records this node's part in BR's backups in the event log and the metrics. One backup makes many
// calls, so an event is dropped if it repeats the previous one. Thread-safe.
class BackupReporter {
 public:
  // Both arguments outlive the object.
  BackupReporter(Logger& logger, MetricRegistry& metrics);

  void ReportStart(const BackupSpec& spec, const std::string& location);
  void ReportFailure(const Status& error);
  void CountFile(const ::backup::File& file);

 private:
  // The metrics of one column family.
  struct FileMetrics {
    FileMetrics(MetricRegistry& metrics, const char* family);

    Counter& pairs;
    Counter& pair_bytes;
    Histogram& file_bytes;
  };

  Logger& logger_;
  FileMetrics values_;
  FileMetrics writes_;
  Mutex mutex_;
  std::string last_start_ GUARDED_BY(mutex_);
  std::string last_failure_ GUARDED_BY(mutex_);
};

}  // namespace rutile::br
