#pragma once

#include <cstdint>
#include <deque>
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
#include "store/snapshot/snapshot_queue.h"
#include "store/snapshot/snapshot_receiver.h"
#include "store/snapshot/snapshot_sender.h"
#include "store/store_deps.h"

namespace rutile::store {

// Connects a store's snapshot transfers with its replicas.
//
// It queues and starts the transfers that leaders ask for, and reports their outcome. It accepts
// incoming chunks only for peers that have a replica here. When a snapshot is complete and durable,
// it checks that no other region owns the keys, and only then gives the replica a Raft snapshot
// message.
//
// Each maintenance executor has a sender and a receiver for its regions. A replica is unregistered
// there too, so no chunk can arrive between that and the deletion of its snapshot files.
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
    std::function<bool()> has_sst_snapshots = [] { return true; };  // See StoreOptions.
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
  std::vector<SnapshotProgress> Sending() const;
  // Drops the region's outgoing transfers without notifying its replica.
  void StopSending(RegionId region);

  // --- The region's maintenance executor, or recovery at startup.

  // Drops the region's incoming transfer and deletes its snapshot files.
  Status DeleteReceived(RegionId region) { return WorkerOf(region).receiver.Forget(region); }
  // Deletes all snapshot files but those in `needed`. Call it before the first chunk arrives.
  Status DeleteLeftovers(const std::set<std::string>& needed) {
    return workers_.front().receiver.RemoveLeftovers(needed);
  }

 private:
  // The transfers of one executor.
  struct Worker {
    Worker(SnapshotManager& manager, Executor& runs_on, std::uint64_t first_transfer_number);

    Executor& executor;
    SnapshotQueue queue;
    SnapshotSender sender;
    SnapshotReceiver receiver;
  };

  Worker& WorkerOf(RegionId region) { return workers_[ExecutorIndexOf(region, workers_.size())]; }
  void StartTransfer(const SnapshotQueue::Request& request);
  void OnTransferEnded(RegionId region, PeerId to, LogId id, bool sent);
  void StartWaitingSoon(Worker& worker);
  void Receive(StoreId from, const SnapshotChunk& chunk);
  bool ClaimRange(const SnapshotChunk& last);
  void NotifyReplica(const SnapshotChunk& chunk);

  const Deps deps_;
  std::deque<Worker> workers_;  // They are in the order of StoreExecutors::maintenance.
};

}  // namespace rutile::store
