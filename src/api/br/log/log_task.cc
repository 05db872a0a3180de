#include "api/br/log/log_task.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "codec/integers.h"
#include "codec/tidb_keys.h"

namespace rutile::br {

std::optional<LogTask> LogTask::Find(const placement::EtcdStore& etcd) {
  std::optional<LogTask> task;
  etcd.Visit(placement::EtcdKeyRange::WithPrefix(codec::kLogBackupTaskPrefix),
             placement::EtcdStore::kNewest, [&](const placement::EtcdKeyValuePtr& pair) {
               task = LogTask();
               task->etcd_ = etcd;
               task->name_ = pair->key.substr(codec::kLogBackupTaskPrefix.size());
               task->id_ = pair->mod_revision;
               if (!task->info_.ParseFromString(pair->value)) task->info_.Clear();
               return false;
             });
  return task;
}

std::string LogTask::Key(const char* directory, const std::string& rest) const {
  return fmt::format("/tidb/br-stream/{}/{}{}", directory, name_, rest);
}

bool LogTask::is_paused() const { return etcd_.Find(Key("pause")) != nullptr; }

mvcc::Timestamp LogTask::TimestampAt(const std::string& key) const {
  const std::string value = etcd_.Get(key).value_or("");
  if (value.size() != sizeof(std::uint64_t)) return {};
  return mvcc::Timestamp(codec::DecodeBigEndian64(value.data()));
}

mvcc::Timestamp LogTask::GlobalCheckpoint() const {
  return std::max(mvcc::Timestamp(info_.start_ts()),
                  TimestampAt(Key("checkpoint", "/central_global")));
}

mvcc::Timestamp LogTask::SavedCheckpoint(StoreId store) const {
  return TimestampAt(Key("storage-checkpoint", "/" + ToString(store)));
}

std::vector<KeyRange> LogTask::Ranges() const {
  const std::string prefix = Key("ranges", "/");
  std::vector<KeyRange> ranges;
  etcd_.Visit(placement::EtcdKeyRange::WithPrefix(prefix), placement::EtcdStore::kNewest,
              [&](const placement::EtcdKeyValuePtr& pair) {
                KeyRange range{.lower = pair->key.substr(prefix.size()), .upper = pair->value};
                if (ranges.empty() || !ranges.back().Contains(range.lower)) {
                  if (!range.empty()) ranges.push_back(std::move(range));
                } else if (!ranges.back().Contains(range)) {
                  ranges.back().upper = std::move(range.upper);
                }
                return true;
              });
  return ranges;
}

placement::EtcdTxn LogTask::IfCurrent(std::vector<placement::EtcdOp> writes) const {
  return {.compare = {{.keys = {.key = Key("info")},
                       .target = placement::EtcdCompare::Target::kModRevision,
                       .number = id_}},
          .success = std::move(writes)};
}

placement::EtcdTxn LogTask::MarkCheckpointAsSaved(StoreId store) const {
  placement::EtcdPutOp put{.key = Key("storage-checkpoint", "/" + ToString(store))};
  codec::PutBigEndian64(&put.value, GlobalCheckpoint().value());
  return IfCurrent({put});
}

// Only an empty value of the pause is understood by all versions of BR.
placement::EtcdTxn LogTask::Pause(const ::backup::StreamBackupError& error) const {
  return IfCurrent(
      {placement::EtcdPutOp{.key = Key("pause")},
       placement::EtcdPutOp{.key = Key("last-error", fmt::format("/{}", error.store_id())),
                            .value = error.SerializeAsString()}});
}

}  // namespace rutile::br
