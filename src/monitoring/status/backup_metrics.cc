#include "monitoring/status/backup_metrics.h"

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/printable.h"
#include "base/text.h"
#include "codec/backup_progress.h"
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

}  // namespace rutile::rpc
