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

// Receives snapshots. It writes chunks to a file as they arrive, and passes the snapshot to its
// replica once the file is complete and durable. Each region has at most one transfer at a time.
//
// A chunk that overtakes its predecessor waits in memory. If it were dropped, every reordering
// would stall the transfer until the sender's resend timer fires.
//
// A snapshot needs disk space before the data that it replaces are deleted. One that would use the
// disk's reserve is rejected, and its partial files are removed. The sender retries until there is
// enough free space.
//
// Not thread-safe: used on one maintenance executor.
class SnapshotReceiver {
 public:
  using Send = UniqueFunction<void(StoreId to, std::string message)>;
  // Claims the key range of the snapshot, whose file is durable. Returns false if another region on
  // this store owns part of it.
  using Claim = UniqueFunction<bool(const SnapshotChunk& last)>;
  // Called when the replica may install the snapshot.
  using OnComplete = UniqueFunction<void(const SnapshotChunk& last)>;

  SnapshotReceiver(const ReplicaOptions& options, FileSystem& files, engine::KvEngine& engine,
                   const Clock& clock, const DiskGuard& disk, Logger& logger, Send send,
                   Claim claim, OnComplete on_complete);

  // Handles a chunk from store `from`. `is_needed` is false if the replica's log has already
  // reached the snapshot's position.
  void OnChunk(StoreId from, const SnapshotChunk& chunk, bool is_needed = true);
  // Drops the region's transfer and deletes its snapshot files. Call it when the replica is
  // destroyed.
  Status Forget(RegionId region);
  // Removes the files that a crash left, except those `needed` to repeat an interrupted install.
  // Call it before the first chunk arrives.
  Status RemoveLeftovers(const std::set<std::string>& needed);

 private:
  struct Transfer {
    std::uint64_t number = 0;  // The sender's number for this transfer.
    PeerId from = {};
    std::uint64_t next_chunk = 0;
    std::uint64_t bytes = 0;  // Received so far.
    std::unique_ptr<SnapshotFileWriter> writer = {};
    Instant last_progress = {};
    // The chunks after `next_chunk` that have arrived, by number. They fit the sender's window.
    std::map<std::uint64_t, SnapshotChunk> early = {};
  };

  // Remembers a snapshot that did not fit on the disk. A snapshot's size is unknown until it has
  // arrived, so this is the only estimate for the next attempt.
  struct SpaceRejection {
    std::uint64_t size = 0;  // A lower bound, from what had arrived by then.
    Instant since = {};
  };
  using Transfers = std::map<RegionId, Transfer>;

  // Returns the chunk's transfer, which may be a new one. Returns end() if it has already replied
  // to the chunk.
  Transfers::iterator FindOrBegin(StoreId from, const SnapshotChunk& chunk);
  void HoldEarly(Transfer& transfer, const SnapshotChunk& chunk) const;
  // Writes the transfer's next chunk. The transfer must be dropped if this fails.
  Status Accept(Transfer& transfer, const SnapshotChunk& chunk);
  void Complete(Transfers::iterator transfer, const SnapshotChunk& last);
  // `received` is the number of bytes of the snapshot that arrived before this chunk.
  bool HasSpaceFor(const SnapshotChunk& chunk, std::uint64_t received);
  void Drop(Transfers::iterator transfer);
  void Reply(StoreId to, const SnapshotChunk& chunk, std::uint64_t next, bool refused);
  void DropTimedOut(const SnapshotChunk& arrived);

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
  std::map<RegionId, SpaceRejection> space_rejections_;
  // The sender and number of each region's last completed transfer, whose final reply may have been
  // lost.
  std::map<RegionId, std::pair<PeerId, std::uint64_t>> completed_;
};

}  // namespace rutile::store
