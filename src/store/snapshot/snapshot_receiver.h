#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/disk/disk_guard.h"
#include "store/options.h"
#include "store/peer_message.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {

// Takes snapshots in: writes parts to a file as they come and, when the file is complete and
// durable, hands the snapshot to its replica. Everything runs on the background executor.
//
// A snapshot takes its size before the data that it replaces go. One that would eat into the disk's
// reserve is refused, and what came of it is removed. It is sent again until there is room.
class SnapshotReceiver {
 public:
  using Send = UniqueFunction<void(StoreId to, std::string message)>;
  // Whether there is a place for what the file has, which is durable: no other region has it here.
  using Claim = UniqueFunction<bool(const SnapshotPart& last)>;
  // The replica may be told.
  using OnComplete = UniqueFunction<void(const SnapshotPart& last)>;

  SnapshotReceiver(const ReplicaOptions& options, FileSystem& files, engine::KvEngine& engine,
                   const Clock& clock, const DiskGuard& disk, Logger& logger, Send send,
                   Claim claim, OnComplete on_complete);

  // Of the sender on store `from`. `is_needed`: the log has not come as far as that by itself.
  void OnPart(StoreId from, const SnapshotPart& part, bool is_needed = true);
  // Drops what is under way, or lies here, for replicas of this region, which are destroyed.
  Status Forget(RegionId region);
  // Removes the files that a crash left, except those `needed` for an install that it interrupted.
  // Before the first part.
  Status RemoveLeftovers(const std::set<std::string>& needed);

 private:
  struct Transfer {
    std::uint64_t number = 0;
    PeerId from = {};
    std::uint64_t next_part = 0;
    std::uint64_t bytes = 0;  // So far.
    std::unique_ptr<SnapshotFileWriter> writer = {};
    Instant last_progress = {};
  };

  // A snapshot for which there was no room. Nobody knows its size before it is here.
  struct Refusal {
    std::uint64_t size = 0;  // At least, by what had come when it was refused.
    Instant since = {};
  };
  using Transfers = std::map<RegionId, Transfer>;

  // The transfer that the part belongs to, perhaps a new one; none if the part was answered.
  Transfers::iterator FindOrBegin(StoreId from, const SnapshotPart& part);
  Status Accept(Transfer& transfer, const SnapshotPart& part);
  // `received`: of the snapshot, without this part.
  bool HasRoom(const SnapshotPart& part, std::uint64_t received);
  void Drop(Transfers::iterator transfer);
  void Reply(StoreId to, const SnapshotPart& part, std::uint64_t next, bool refused);
  void DropSilent();

  const ReplicaOptions options_;
  FileSystem& files_;
  engine::KvEngine& engine_;
  const Clock& clock_;
  Send send_;
  Claim claim_;
  OnComplete on_complete_;
  const DiskGuard& disk_;
  Logger& logger_;
  Transfers transfers_;
  std::map<RegionId, Refusal> refusals_;
  // The last transfer that was completed, whose final reply may have been lost.
  std::map<RegionId, std::pair<PeerId, std::uint64_t>> completed_;
};

}  // namespace rutile::store
