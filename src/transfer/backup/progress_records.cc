#include "transfer/backup/progress_records.h"

#include <map>
#include <string_view>

#include "base/key_range.h"
#include "client/txn_error.h"
#include "codec/backup_progress.h"
#include "proto/meta_storagepb.pb.h"

namespace rutile::backup {
namespace {

constexpr std::size_t kMaxRecordedLocations = 16;

Status PutRecord(Cluster& cluster, std::string_view prefix, const std::string& location,
                 std::uint64_t timestamp) {
  meta_storagepb::PutRequest request;
  request.set_key(std::string(prefix) + location);
  request.set_value(std::to_string(client::PhysicalMillis(client::Timestamp(timestamp)) / 1000));
  return cluster
      .CallPlacementLeader<meta_storagepb::PutResponse>("/meta_storagepb.MetaStorage/Put", request)
      .status();
}

Result<bool> DeleteRecord(Cluster& cluster, const std::string& key) {
  meta_storagepb::DeleteRequest request;
  request.set_key(key);
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          cluster.CallPlacementLeader<meta_storagepb::DeleteResponse>(
                              "/meta_storagepb.MetaStorage/Delete", request));
  return response.deleted() > 0;
}

}  // namespace

Status RecordBackup(Cluster& cluster, const std::string& location, std::uint64_t timestamp) {
  RUTILE_RETURN_IF_ERROR(PutRecord(cluster, codec::kLastBackupPrefix, location, timestamp));
  // Some schedules use a new location every day.
  const KeyRange keys = KeyRange::WithPrefix(std::string(codec::kLastBackupPrefix));
  meta_storagepb::GetRequest request;
  request.set_key(keys.lower);
  request.set_range_end(keys.upper);
  RUTILE_ASSIGN_OR_RETURN(const auto records,
                          cluster.CallPlacementLeader<meta_storagepb::GetResponse>(
                              "/meta_storagepb.MetaStorage/Get", request));
  std::multimap<std::int64_t, std::string> by_revision;
  for (const meta_storagepb::KeyValue& record : records.kvs()) {
    by_revision.emplace(record.mod_revision(), record.key());
  }
  while (by_revision.size() > kMaxRecordedLocations) {
    RUTILE_RETURN_IF_ERROR(DeleteRecord(cluster, by_revision.begin()->second).status());
    by_revision.erase(by_revision.begin());
  }
  return {};
}

Status RecordLogCheckpoint(Cluster& cluster, const std::string& location, std::uint64_t timestamp) {
  return PutRecord(cluster, codec::kLogCheckpointPrefix, location, timestamp);
}

Result<bool> RemoveLogCheckpoint(Cluster& cluster, const std::string& location) {
  return DeleteRecord(cluster, std::string(codec::kLogCheckpointPrefix) + location);
}

}  // namespace rutile::backup
