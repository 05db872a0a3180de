#include "status_port/backup_metrics.h"

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "api/admin/job_status.h"
#include "base/printable.h"
#include "base/text.h"
#include "codec/backup_progress.h"
#include "codec/reserved_keys.h"
#include "node/status/listed_fences.h"
#include "node/status/restorable.h"

namespace rutile::rpc {
namespace {

constexpr int kMaxBackupLocations = 64;

}  // namespace

// Any etcd client can write these values, so their number, keys and contents are not trusted.
std::map<std::string, std::int64_t> RecordedBackupTimes(const placement::EtcdStore& values,
                                                        std::string_view prefix) {
  std::map<std::string, std::int64_t> times;
  int visited = 0;
  const auto add = [&](const placement::EtcdKeyValuePtr& pair) {
    if (const auto seconds = ParseInteger<std::int64_t>(pair->value)) {
      times[Printable(std::string_view(pair->key).substr(prefix.size()))] = *seconds;
    }
    return ++visited < kMaxBackupLocations;
  };
  values.Visit(placement::EtcdKeyRange::WithPrefix(prefix), placement::EtcdStore::kNewest, add);
  return times;
}

void CollectBackupMetrics(const placement::EtcdStore& values, MetricSnapshot* out) {
  const auto add = [&](std::string_view prefix, std::string_view name, std::string_view help) {
    for (const auto& [location, seconds] : RecordedBackupTimes(values, prefix)) {
      out->AddGauge(name, help, seconds, {{"location", location}});
    }
  };
  add(codec::kLastBackupPrefix, "rutile_backup_last_success_timestamp_seconds",
      "Unix time of the snapshot in the last successful backup. Subtract it from the current time "
      "to get the backup's age.");
  add(codec::kLogCheckpointPrefix, "rutile_log_backup_checkpoint_timestamp_seconds",
      "Unix time up to which the log backup has all commits. Subtract it from the current time to "
      "get the lag.");
  for (const node::RestorableBackups& backups : node::ListRestorable(values)) {
    out->AddGauge("rutile_backup_restorable_from_timestamp_seconds",
                  "Unix time at which the newest period begins of which any time can be restored.",
                  static_cast<std::int64_t>(backups.from_seconds),
                  {{"location", backups.location}});
    out->AddGauge("rutile_backup_restorable_to_timestamp_seconds",
                  "Newest Unix time that can be restored, as of the last backup or log segment.",
                  static_cast<std::int64_t>(backups.to_seconds), {{"location", backups.location}});
    out->AddGauge("rutile_log_backup_gap",
                  "1 if a gap keeps the log backup's newest changes from being restored.",
                  std::int64_t{backups.has_gap ? 1 : 0}, {{"location", backups.location}});
  }
}

void CollectJobMetrics(const placement::EtcdStore& values, std::uint64_t now_ms,
                       MetricSnapshot* out) {
  for (const ClusterJob& job : ReadClusterJobs(values)) {
    const node::ListedJob listed = DescribeJob(job, now_ms);
    out->AddGauge(
        "rutile_job_healthy",
        "1 if a job of the cluster works, and 0 if it fails, lags, is paused or has no node.",
        std::int64_t{FindJobProblems(job, now_ms).empty() ? 1 : 0}, {{"name", listed.name}});
    if (job.has_backup()) {
      out->AddGauge("rutile_backup_verified_timestamp_seconds",
                    "Unix time at which the cluster last found all scheduled backups intact, or 0.",
                    static_cast<std::int64_t>(listed.verified_seconds),
                    {{"location", listed.target}});
    } else if (listed.checkpoint_ms != 0) {
      out->AddGauge(
          "rutile_standby_checkpoint_timestamp_seconds",
          "Unix time up to which this standby has the primary's changes. Subtract it from "
          "the current time to get the lag.",
          static_cast<std::int64_t>(listed.checkpoint_ms / 1000));
    }
  }
  const std::size_t fences = node::ListFences(values.Get(codec::kFencesKey).value_or("")).size();
  out->AddGauge("rutile_write_fences", "Fences that keep applications from writing some keys.",
                static_cast<std::int64_t>(fences));
}

}  // namespace rutile::rpc
