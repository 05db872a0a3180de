#include "api/br/backup/backup_reporter.h"

#include <cstddef>
#include <utility>

#include "base/diagnostics/event.h"
#include "base/printable.h"

namespace rutile::br {

BackupReporter::FileMetrics::FileMetrics(MetricRegistry& metrics, const char* family)
    : pairs(metrics.AddCounter("tikv_backup_scan_kv_count",
                               "Key-value pairs written to BR's backups.", {{"cf", family}})),
      pair_bytes(metrics.AddCounter("tikv_backup_scan_kv_size_bytes",
                                    "Bytes of keys and values written to BR's backups.",
                                    {{"cf", family}})),
      file_bytes(metrics.AddHistogram("tikv_backup_range_size_bytes",
                                      "Sizes of the files written to BR's backups.",
                                      Buckets::Exponential(4096, 4, 8), {{"cf", family}})) {}

BackupReporter::BackupReporter(Logger& logger, MetricRegistry& metrics)
    : logger_(logger), values_(metrics, "default"), writes_(metrics, "write") {}

void BackupReporter::ReportStart(const BackupSpec& spec, const std::string& location) {
  const std::string shown = Printable(location);
  const std::string timestamp = ToString(spec.view.at);
  {
    MutexLock lock(mutex_);
    const std::string start = timestamp + " " + shown;
    if (std::exchange(last_start_, start) == start) return;
    last_failure_.clear();
  }
  const char* transactional = spec.since.IsZero() ? "full" : "incremental";
  RUTILE_EVENT(logger_, kInfo, kBackup, "BR backup started on this node", "requested",
               {"location", shown}, {"type", spec.raw ? "raw" : transactional},
               {"timestamp", timestamp});
}

void BackupReporter::ReportFailure(const Status& error) {
  constexpr std::size_t kMaxReasonBytes = 512;
  const std::string reason = Printable(error.message(), kMaxReasonBytes);
  {
    MutexLock lock(mutex_);
    if (std::exchange(last_failure_, reason) == reason) return;
  }
  RUTILE_EVENT(logger_, kError, kBackup, "BR backup failed on this node", reason);
}

void BackupReporter::CountFile(const ::backup::File& file) {
  const FileMetrics& metrics = file.cf() == "write" ? writes_ : values_;
  metrics.pairs.Add(file.total_kvs());
  metrics.pair_bytes.Add(file.total_bytes());
  metrics.file_bytes.Observe(file.size());
}

}  // namespace rutile::br
