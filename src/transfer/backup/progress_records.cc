#include "transfer/backup/progress_records.h"

#include <algorithm>
#include <string_view>

#include "client/txn_error.h"
#include "codec/backup_progress.h"

namespace rutile::backup {
namespace {

constexpr std::size_t kMaxRecordedLocations = 16;

Result<bool> PutRecord(job::Cluster& cluster, std::string_view prefix, const std::string& location,
                       std::uint64_t timestamp) {
  const std::uint64_t seconds = client::PhysicalMillis(client::Timestamp(timestamp)) / 1000;
  RUTILE_ASSIGN_OR_RETURN(const auto before, cluster.PutMetadata(std::string(prefix) + location,
                                                                 std::to_string(seconds)));
  return !before.key().empty();
}

}  // namespace

Status RecordBackup(job::Cluster& cluster, const std::string& location, std::uint64_t timestamp) {
  RUTILE_RETURN_IF_ERROR(
      PutRecord(cluster, codec::kLastBackupPrefix, location, timestamp).status());
  // Some schedules use a new location every day.
  RUTILE_ASSIGN_OR_RETURN(const auto records, cluster.ListMetadata(codec::kLastBackupPrefix));
  for (std::size_t i = 0; i + kMaxRecordedLocations < records.size(); ++i) {
    RUTILE_RETURN_IF_ERROR(cluster.DeleteMetadata(records[i].key()).status());
  }
  return {};
}

Result<bool> RecordLogCheckpoint(job::Cluster& cluster, const std::string& location,
                                 std::uint64_t timestamp) {
  return PutRecord(cluster, codec::kLogCheckpointPrefix, location, timestamp);
}

Result<bool> HasLogCheckpoint(job::Cluster& cluster, const std::string& location) {
  const std::string key = std::string(codec::kLogCheckpointPrefix) + location;
  RUTILE_ASSIGN_OR_RETURN(const auto records, cluster.ListMetadata(key));
  return std::ranges::count(records, key, &job::Cluster::Metadata::key) > 0;
}

Result<bool> RemoveLogCheckpoint(job::Cluster& cluster, const std::string& location) {
  return cluster.DeleteMetadata(std::string(codec::kLogCheckpointPrefix) + location);
}

}  // namespace rutile::backup
