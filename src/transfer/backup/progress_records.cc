#include "transfer/backup/progress_records.h"

#include <fmt/core.h>

#include <algorithm>
#include <string_view>

#include "base/text.h"
#include "client/txn_error.h"
#include "codec/backup_progress.h"

namespace rutile::backup {
namespace {

constexpr std::size_t kMaxRecordedLocations = 16;

std::uint64_t SecondsOf(std::uint64_t timestamp) {
  return client::PhysicalMillis(client::Timestamp(timestamp)) / 1000;
}

Result<std::optional<std::string>> FindRecord(job::Cluster& cluster, std::string_view prefix,
                                              const std::string& location) {
  const std::string key = std::string(prefix) + location;
  RUTILE_ASSIGN_OR_RETURN(const auto records, cluster.ListMetadata(key));
  const auto found = std::ranges::find(records, key, &job::Cluster::Metadata::key);
  return found == records.end() ? std::nullopt : std::optional(found->value());
}

Result<bool> PutRecord(job::Cluster& cluster, std::string_view prefix, const std::string& location,
                       std::uint64_t timestamp) {
  RUTILE_ASSIGN_OR_RETURN(
      const auto before,
      cluster.PutMetadata(std::string(prefix) + location, std::to_string(SecondsOf(timestamp))));
  return !before.key().empty();
}

}  // namespace

Status RecordBackup(job::Cluster& cluster, const std::string& location, std::uint64_t timestamp) {
  RUTILE_RETURN_IF_ERROR(
      PutRecord(cluster, codec::kLastBackupPrefix, location, timestamp).status());
  // Some schedules use a new location every day.
  RUTILE_ASSIGN_OR_RETURN(const auto records, cluster.ListMetadata(codec::kLastBackupPrefix));
  for (std::size_t i = 0; i + kMaxRecordedLocations < records.size(); ++i) {
    const std::string oldest = records[i].key().substr(codec::kLastBackupPrefix.size());
    RUTILE_RETURN_IF_ERROR(ForgetBackups(cluster, oldest));
  }
  return {};
}

Status CheckBackupsArePresent(job::Cluster& cluster, Repository& repository) {
  const std::string& location = repository.storage().location();
  // The record is read first, because it is written after its backup.
  const auto record = FindRecord(cluster, codec::kLastBackupPrefix, location);
  if (record.status().code() == Code::kUnimplemented) return {};
  RUTILE_RETURN_IF_ERROR(record.status());
  if (!record.value()) return {};
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::uint64_t> backups, repository.Backups());
  if (!backups.empty()) return {};
  const std::uint64_t millis = ParseInteger<std::uint64_t>(*record.value()).value_or(0) * 1000;
  return {Code::kFailedPrecondition,
          fmt::format(
              "{} has no backups, although this cluster made one there at {}; mount the volume "
              "again, or if the files are lost, repeat `rutile backup schedule` or `create` with "
              "--start-over",
              location, FormatTimestamp(millis << client::kTimestampCountBits))};
}

Status RecordRestorable(job::Cluster& cluster, Repository& repository, const Catalog& catalog) {
  if (catalog.backups.empty()) return {};
  RUTILE_ASSIGN_OR_RETURN(const std::vector<LogGap> gaps, FindLogGaps(repository, catalog));
  Catalog intact = catalog;
  std::erase_if(intact.backups, [&](std::uint64_t id) { return id <= repository.damaged_until(); });
  if (intact.backups.empty()) return RemoveRestorable(cluster, repository.storage().location());
  const RestorableRange range = FindRestorableRange(intact, gaps);
  // Both ends are rounded inward, so that they can be restored.
  const std::uint64_t from = std::min(SecondsOf(range.from) + 1, SecondsOf(range.to));
  return cluster
      .PutMetadata(std::string(codec::kRestorablePrefix) + repository.storage().location(),
                   fmt::format("{} {} {:d}", from, SecondsOf(range.to), range.ends_at_gap))
      .status();
}

Status RemoveRestorable(job::Cluster& cluster, const std::string& location) {
  return cluster.DeleteMetadata(std::string(codec::kRestorablePrefix) + location).status();
}

Status ForgetBackups(job::Cluster& cluster, const std::string& location) {
  RUTILE_RETURN_IF_ERROR(RemoveRestorable(cluster, location));
  return cluster.DeleteMetadata(std::string(codec::kLastBackupPrefix) + location).status();
}

Result<bool> RecordLogCheckpoint(job::Cluster& cluster, const std::string& location,
                                 std::uint64_t timestamp) {
  return PutRecord(cluster, codec::kLogCheckpointPrefix, location, timestamp);
}

Result<bool> HasLogCheckpoint(job::Cluster& cluster, const std::string& location) {
  RUTILE_ASSIGN_OR_RETURN(const auto record,
                          FindRecord(cluster, codec::kLogCheckpointPrefix, location));
  return record.has_value();
}

Result<bool> HasLogReached(job::Cluster& cluster, const std::string& location,
                           std::uint64_t timestamp) {
  RUTILE_ASSIGN_OR_RETURN(const auto record,
                          FindRecord(cluster, codec::kLogCheckpointPrefix, location));
  return ParseInteger<std::uint64_t>(record.value_or("")).value_or(0) > SecondsOf(timestamp);
}

Result<bool> RemoveLogCheckpoint(job::Cluster& cluster, const std::string& location) {
  return cluster.DeleteMetadata(std::string(codec::kLogCheckpointPrefix) + location);
}

}  // namespace rutile::backup
