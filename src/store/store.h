#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/apply/apply_queue.h"
#include "store/disk/disk_guard.h"
#include "store/load_samples.h"
#include "store/log/log_memory.h"
#include "store/log/log_metrics.h"
#include "store/read/read_delegate.h"
#include "store/read/read_view.h"
#include "store/replica/replica_host.h"
#include "store/replica/replica_requests.h"
#include "store/replica/replica_status.h"
#include "store/request_header.h"
#include "store/store_deps.h"
#include "store/store_observer.h"
#include "store/store_watcher.h"
#include "wal/log_streams.h"

namespace rutile::store {

class DamageRepair;
class DiskMonitor;
class LocalReader;
class MembershipExchange;
class ReadAdmission;
class RegionBorders;
class ReplicaCreator;
class ReplicaDestroyer;
class ReplicaRegistry;
class ReplicaRuntime;
class SnapshotManager;
class UnsafeRecovery;
class WatcherList;

// The regions of one node. It corresponds to TiKV's raftstore.
//
// Store is a facade. It owns what the replicas share, validates writes, and routes client requests,
// messages from other stores and the replicas' own calls (ReplicaHost) to a replica or to one of
// these components:
//
//   ReplicaRegistry      records the replicas, their key ranges and the tombstones
//   ReplicaRuntime       constructs replicas and binds them to executors
//   ReplicaCreator       creates replicas for messages, splits and re-replication
//   ReplicaDestroyer     removes replicas from the disk
//   MembershipExchange   lets stale and uninitialized peers learn their region's descriptor
//   LocalReader          serves reads
//   SnapshotManager      sends and receives snapshots
//   DamageRepair         gets rid of damaged SSTs
//   UnsafeRecovery       recovers regions that have lost their quorum
//
// Thread-safe. Call Start() once. Call Stop() before the executors are shut down, and destroy the
// store only after they have stopped.
class Store final : private ReplicaHost {
 public:
  using Options = StoreOptions;
  using Executors = StoreExecutors;
  using Parts = StoreParts;
  using Observer = StoreObserver;
  using Watcher = StoreWatcher;
  using Salvage = UnsafeRecovery;

  // `opened` is the log as recovered; regions of the engine and of `initial` are brought to life.
  // `initial` are the regions of a cluster that begins; those the engine knows already are left
  // out.
  static Result<std::unique_ptr<Store>> Open(Options options, Parts parts,
                                             wal::LogStreams::Opened opened,
                                             const std::vector<Region>& initial, Observer observer);
  ~Store() override;
  Store(const Store&) = delete;
  Store& operator=(const Store&) = delete;

  void Start();
  // Answers no further requests.
  void Stop();

  // From now on `watcher` is told too, for as long as it lives.
  void Watch(std::weak_ptr<Watcher> watcher);
  // Who answers what readers elsewhere ask of the leaders here.
  void AdmitReadsBy(std::weak_ptr<ReadAdmission> admission);

  StoreId id() const { return options_.id; }
  const Clock& clock() const { return parts_.clock; }

  // Proposes `command` to the region; `done` runs once it is applied here or has failed. Where this
  // store loses its office before that is decided, it takes until it hears from whoever leads next,
  // however long it is cut off: `on_office_lost`, if there is one, runs at once then, and `done`
  // after it. By then reads here are not served in that term any more.
  void Write(const RequestHeader& header, Command command, WriteDone done,
             Task on_office_lost = {});
  // The same with what the next one proposes.
  void WritePayload(const RequestHeader& header, std::string payload, WriteDone done,
                    Task on_office_lost);
  // Proposes bytes that the group's own state machine understands.
  void WritePayload(const RequestHeader& header, std::string payload, WriteDone done);
  // Runs `reader` on the caller's thread when the lease allows it, else on the executor for reads
  // after a round of the group; turns after its first, if it needs them, there in any case (see
  // LongReads). `question` goes to the ReadAdmission of the leader's store, if that is asked;
  // empty: there is none.
  void Read(const RequestHeader& header, Reader reader, std::string question = {});
  // Runs `reader` on the caller's thread, as far as its first turn goes, on what the replica has
  // applied, however old that is. False, and nothing is called, if there is no such state just now,
  // because a snapshot takes its place, or the replica is not what the header says.
  bool ReadHere(const RequestHeader& header, Reader& reader);

  // Runs `done` once this store's replica of a group, the system's own included, holds every write
  // acknowledged before the call. On the caller's thread when the lease allows it, else on the
  // executor for reads.
  void CatchUp(RegionId region, UniqueFunction<void(std::optional<RegionError>)> done);

  // What is known here without asking anybody; nothing when the region is not on this store.
  std::optional<GateState> Gate(RegionId region) const;
  // In the order of ids. To go through a hundred thousand takes a fiftieth of a second.
  std::vector<GateState> Gates(RegionId after = {}, std::size_t most = SIZE_MAX) const;
  std::vector<GateState> LedGates() const;
  std::size_t CountLed() const;
  std::size_t CountReplicas() const;  // These three are of regions of keys.
  // How often a leader, a term or a descriptor has changed.
  std::uint64_t changes() const;
  // Reads and writes since the last call, of the regions that had any.
  std::map<RegionId, std::uint64_t> TakeRequests();
  LoadSamples& samples() { return samples_; }
  // By its replica or its tombstone; without peers if there is neither.
  Region WhatIsKnown(RegionId region) const;
  void TakeNews(Region region);  // That was applied somewhere: its replica here may have to go.
  void TransferLeadership(RegionId region, PeerId to);
  Salvage& salvage() { return *unsafe_recovery_; }
  // Changes who has replicas of a region: all of `steps` or none (see PlanChange). Ids of
  // new peers are fresh ones of placement. `done` runs on an executor of the store, or at once.
  void ChangeMembers(const RequestHeader& header, std::vector<MemberStep> steps, ChangeDone done);
  // Cuts a region of keys; see SplitRequest.
  void Split(const RequestHeader& header, SplitRequest request);
  // Asks every replica; `done` runs on the executor of the last one to answer.
  void CollectStatus(UniqueFunction<void(std::vector<ReplicaStatus>)> done);
  // Asks one; `done` runs on its executor, with nothing if there is none.
  void CollectStatus(RegionId region, UniqueFunction<void(std::optional<ReplicaStatus>)> done);
  // See ApplyQueue::PushLook(); for `peer`, if it is here.
  void LookAt(RegionId region, PeerId peer, Index at, ApplyQueue::Look look);

  void SendDatagram(StoreId to, const Datagram& datagram);
  const DiskGuard& disk() const { return disk_; }
  const DiskMonitor& disk_monitor() const { return *disk_monitor_; }
  std::size_t pending_log_bytes() const { return logs_->pending_bytes(); }
  Duration LongestLogWait() const { return logs_->LongestWait(); }  // See wal::LogWriter.
  const LogMemory& log_memory() const { return log_memory_; }
  const LogMetrics& log_metrics() const { return log_metrics_; }
  const LongReads& long_reads() const;
  // Of transactions, by a region's replica since it was opened; nothing: there is none here.
  std::optional<std::uint64_t> RecordsChanged(RegionId region) const;
  LogTotals log_totals() const;
  // What the disk has damaged and nothing has replaced yet; a line each.
  std::vector<std::string> damage() const;
  // Whether some replica has a log and has not got its data back yet.
  bool IsRebuilding() const;
  // `peer`, if it is here, had other data at `at` than most: unless it has others by now, it gets
  // them anew, as if they were damaged.
  void OnDifference(RegionId region, PeerId peer, Index at);

 private:
  Store(Options options, Parts parts, std::unique_ptr<wal::LogStreams> logs, Observer observer);

  // Finishes construction. `boundaries` is what the engine knows of the regions' key ranges.
  void CreateComponents(std::shared_ptr<RegionBorders> boundaries);
  // Decodes and routes a message from another store. Runs on a thread of the transport.
  void Receive(StoreId from, std::string_view bytes);
  void ReceivePledgeQuery(StoreId from, PledgeQuery query);
  // Runs periodically on the background executor.
  void Maintain();

  // ReplicaHost.
  void Send(StoreId to, std::string message) override;
  void SendSnapshot(RegionId region, PeerId from, const Peer& to, Term term) override;
  void DropSnapshot(RegionId region, PeerId to) override;
  void OnFailure(const Status& status) override;
  void OnStateChanged(const Replica& replica) override;
  void OnReplicaStopped(const Replica& replica) override;
  void OnRegionApplied(const Region& region, const std::vector<Region>& parts, bool leads) override;
  Room MakeRoom(const Growth& growth) override;
  void OnAbsorbed(const Region& source) override;
  bool AwaitsSource(const Freeze& freeze) const override;
  void LeadParts(const std::vector<RegionId>& parts) override;
  std::vector<Region> PartsSince(const RegionEpoch& known, const Region& region) const override;
  std::string AdmitRead(RegionId region, std::string_view question) override;
  void SendNews(StoreId to, PeerId peer, const Region& region) override;
  void AskMembers(RegionId region, PeerId self, const std::vector<StoreId>& stores) override;
  void OnRetired(PeerId self, const Region& applied, const Region& last, bool is_removed) override;
  void OnStuck(RegionId region) override;
  void OnStartsOver(const Region& applied, PeerId self, const raft::HardState& state) override;

  const Options options_;
  const Parts parts_;
  Observer observer_;

  // The replicas use these, so they must be declared before the components that hold replicas.
  const std::unique_ptr<wal::LogStreams> logs_;
  DiskGuard disk_;
  std::unique_ptr<DiskMonitor> disk_monitor_;
  std::unique_ptr<NodeBeat> heartbeat_;
  LogMemory log_memory_;
  LogMetrics log_metrics_;
  LoadSamples samples_;

  // The components are never null after construction. They refer to each other, but their
  // destructors do not, so only one thing matters for their order: the registry releases the
  // replicas before the components that the replicas use are destroyed.
  std::unique_ptr<LocalReader> reader_;
  std::unique_ptr<ReplicaRuntime> runtime_;
  std::unique_ptr<SnapshotManager> snapshots_;
  std::unique_ptr<DamageRepair> repair_;
  std::unique_ptr<ReplicaDestroyer> destroyer_;
  std::unique_ptr<MembershipExchange> membership_;
  std::unique_ptr<ReplicaCreator> creator_;
  std::unique_ptr<UnsafeRecovery> unsafe_recovery_;
  std::unique_ptr<WatcherList> watchers_;
  std::unique_ptr<ReplicaRegistry> registry_;
};

}  // namespace rutile::store
