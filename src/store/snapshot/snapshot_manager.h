#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "store/disk/disk_guard.h"
#include "store/disk/disk_monitor.h"
#include "store/lifecycle/replica_registry.h"
#include "store/peer_message.h"
#include "store/region/region.h"
#include "store/snapshot/snapshot_receiver.h"
#include "store/snapshot/snapshot_sender.h"
#include "store/store_deps.h"

namespace rutile::store {

// Connects a store's snapshot transfers with its replicas.
//
// It starts the transfers that leaders ask for and reports their outcome. It accepts incoming
// chunks only for peers that have a replica here. When a snapshot is complete and durable, it
// checks that no other region owns the keys, and only then gives the replica a Raft snapshot
// message.
//
// The sender and the receiver run on the background executor. Replicas are destroyed there too, so
// no chunk can arrive in the middle of a step of their destruction.
class SnapshotManager {
 public:
  // The references outlive the executors' tasks.
  struct Deps {
    const ReplicaOptions& options;
    const StoreDeps& store;
    ReplicaRegistry& registry;
    DiskGuard& disk;
    DiskMonitor& disk_monitor;
    admission::BackgroundPacer& pacer;
  };

  // SnapshotSender describes `first_transfer_number`.
  SnapshotManager(const Deps& deps, std::uint64_t first_transfer_number);
  SnapshotManager(const SnapshotManager&) = delete;
  SnapshotManager& operator=(const SnapshotManager&) = delete;

  // --- Any thread.

  // If a transfer is in progress, both end with a call of Replica::OnSnapshotSent().
  void Send(RegionId region, PeerId from, const Peer& to, Term term);
  void Cancel(RegionId region, PeerId to);
  void OnChunk(StoreId from, SnapshotChunk chunk);
  void OnReply(const SnapshotChunkReply& reply);
  std::vector<SnapshotProgress> Sending() const { return sender_.Sending(); }

  // --- The background executor, or recovery at startup.

  // Drops the region's outgoing transfers without notifying its replica.
  void StopSending(RegionId region) { sender_.Forget(region); }
  // Drops the region's incoming transfer and deletes its snapshot files.
  Status DeleteReceived(RegionId region) { return receiver_.Forget(region); }
  // Deletes all snapshot files but those in `needed`. Call it before the first chunk arrives.
  Status DeleteLeftovers(const std::set<std::string>& needed) {
    return receiver_.RemoveLeftovers(needed);
  }

 private:
  Executor& background() const { return *deps_.store.executors.background; }
  void Receive(StoreId from, const SnapshotChunk& chunk);
  bool ClaimRange(const SnapshotChunk& last);
  void NotifyReplica(const SnapshotChunk& chunk);

  const Deps deps_;
  SnapshotSender sender_;
  SnapshotReceiver receiver_;
};

}  // namespace rutile::store
