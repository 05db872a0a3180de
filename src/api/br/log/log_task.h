#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/key_range.h"
#include "mvcc/types.h"
#include "placement/etcd/commands.h"
#include "proto/brpb.pb.h"

namespace rutile::br {

// The log backup task as of one revision of the etcd store, where BR, TiDB and the stores share its
// state. docs/internals/formats/br.md lists the keys.
class LogTask {
 public:
  // BR allows only one task.
  static std::optional<LogTask> Find(const placement::EtcdStore& etcd);

  const std::string& name() const { return name_; }
  // Distinguishes this task from others of the same name.
  placement::Revision id() const { return id_; }
  // The result contains credentials, and must never be printed. It is empty if it is malformed.
  const ::backup::StreamBackupTaskInfo& info() const { return info_; }
  bool is_paused() const;
  // Returns the timestamp up to which the storage has all commits of all stores.
  mvcc::Timestamp GlobalCheckpoint() const;
  // Returns the global checkpoint that `store` has last written to the storage.
  mvcc::Timestamp SavedCheckpoint(StoreId store) const;
  // Returns the user keys to back up, in sorted ranges that do not overlap.
  std::vector<KeyRange> Ranges() const;

  // These transactions do nothing if the task has been stopped or replaced.
  placement::EtcdTxn MarkCheckpointAsSaved(StoreId store) const;
  placement::EtcdTxn Pause(const ::backup::StreamBackupError& error) const;

 private:
  LogTask() = default;

  // Returns the key of this task in one of the directories.
  std::string Key(const char* directory, const std::string& rest = {}) const;
  mvcc::Timestamp TimestampAt(const std::string& key) const;
  placement::EtcdTxn IfCurrent(std::vector<placement::EtcdOp> writes) const;

  placement::EtcdStore etcd_;
  std::string name_;
  placement::Revision id_ = 0;
  ::backup::StreamBackupTaskInfo info_;
};

}  // namespace rutile::br
