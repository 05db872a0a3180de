#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/mutex.h"
#include "store/load_samples.h"
#include "store/read/long_reads.h"
#include "store/read/read_admission.h"
#include "store/read/read_view.h"
#include "store/region/region_map.h"
#include "store/region/tombstone.h"
#include "store/repair/damage_repair.h"
#include "store/repair/log_repair.h"
#include "store/replica/replica.h"
#include "store/request_header.h"
#include "store/snapshot/snapshot_receiver.h"
#include "store/snapshot/snapshot_sender.h"
#include "store/store_deps.h"
#include "store/store_observer.h"
#include "store/store_watcher.h"
#include "store/uninitialized_peer.h"
#include "wal/log_streams.h"

namespace rutile::store {

// The regions of one node: routes requests and messages to replicas, and owns what they share.
//
// Calls are safe from any thread. Start() once; then Stop() before the executors are shut down, and
// destroy only after they have stopped.
class Store final : private Replica::Host {
 public:
  using Options = StoreOptions;
  using Executors = StoreExecutors;
  using Parts = StoreParts;
  using Observer = StoreObserver;

  using Watcher = StoreWatcher;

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
  std::uint64_t changes() const { return changes_.load(std::memory_order_relaxed); }
  // Reads and writes since the last call, of the regions that had any.
  std::map<RegionId, std::uint64_t> TakeRequests();
  LoadSamples& samples() { return samples_; }
  // By its replica or its tombstone; without peers if there is neither.
  Region WhatIsKnown(RegionId region) const;
  void TakeNews(Region region);  // That was applied somewhere: its replica here may have to go.
  void TransferLeadership(RegionId region, PeerId to);
  class Salvage;  // Recovery from the loss of a majority: see unsafe_recovery.h.
  Salvage& salvage() { return *salvage_; }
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
  const LongReads& long_reads() const { return long_reads_; }
  // Of transactions, by a region's replica since it was opened; nothing: there is none here.
  std::optional<std::uint64_t> RecordsChanged(RegionId region) const;
  LogTotals log_totals() const;
  // What the disk has damaged and nothing has replaced yet; a line each.
  std::vector<std::string> damage() const { return repair_.Describe(); }
  // Whether some replica has a log and has not got its data back yet.
  bool IsRebuilding() const;
  // `peer`, if it is here, had other data at `at` than most: unless it has others by now, it gets
  // them anew, as if they were damaged.
  void OnDifference(RegionId region, PeerId peer, Index at);

 private:
  Store(Options options, Parts parts, std::unique_ptr<wal::LogStreams> logs, Observer observer);

  // --- store_recovery.cc: how replicas come to be.
  class Recovery;
  Status Recover(const std::map<RegionId, wal::RegionLog>& logs,
                 const std::vector<Region>& initial);
  // Reads nothing from the log. `region` is without peers if the replica waits for its first
  // snapshot.
  Result<std::shared_ptr<Replica>> MakeReplica(const Region& region, PeerId self,
                                               const RecoveredReplica& recovered);

  // --- store_lifecycle.cc: how they come by a message, and how they go.
  // A message for a peer that is not here, or not yet: `replica` is the one that is, if any.
  void ReceiveStray(StoreId from, Replica* replica, RaftEnvelope envelope);
  void AnswerQuery(StoreId from, const MembershipQuery& query);
  // Tells `peer` of `region` what this store knows of the region; nothing if that is nothing.
  void TellWhatIsKnown(StoreId to, RegionId region, PeerId peer);
  // Three steps, each durable before the next, on the background executor. After a crash the first
  // is repeated, or what is left of the others.
  using Ending = EndOfReplica;
  void DestroyReplica(RegionId region, const Ending& ending);
  // `since`: the engine's sequence when the replica had ended.
  void RemoveBuried(RegionId region, const Ending& ending, std::uint64_t since, Instant until);
  Status RemoveData(RegionId region, const std::vector<DataRange>& ranges);
  void EndDestruction(RegionId region, const Ending& ending);
  void CleanLog(RegionId region, PeerId self, Task done);
  void FinishDestruction(RegionId region, const Ending& ending);

  // --- store_uninitialized_peers.cc: peers whose data are not here.
  void Welcome(StoreId from, RaftEnvelope envelope);
  void LearnOfNewcomer(MembershipNews news);
  void LookAfterNewcomers();
  // Its replica waits for a snapshot, if that is the way for its data to come; else asks, if that
  // is wanted and due.
  void OpenNewcomer(RegionId region, bool may_ask);
  // A replica without data, in place of one that had some, if there was one.
  void BeginWaiting(const Region& region, PeerId self, RecoveredReplica recovered);
  bool ClaimSnapshot(const SnapshotPart& part);  // See SnapshotReceiver::Claim.

  // --- store_split.cc
  // Null if it was removed from here before.
  Result<std::shared_ptr<Replica>> OpenPart(const Region& part, Newcomer* newcomer)
      REQUIRES(mutex_);
  void DropPart(const Region& part);

  // --- store_rebuild.cc: what becomes of damaged data.
  DamageRepair::Parts RepairParts();
  DamageRepair::ReplicaFacts Inspect(RegionId region);
  // Like RemoveData(), but leaves what damage keeps it from deleting to DamageRepair.
  Status RemoveOrAbandonData(RegionId region, const std::vector<DataRange>& ranges);
  // All but `state`; `then` runs when that is durable.
  void EmptyLog(RegionId region, PeerId self, const raft::HardState& state, Task then);
  void RemoveDamaged(const Region& applied, PeerId self, const raft::HardState& state);
  void BeginAnew(RegionId region, PeerId self, const raft::HardState& state);

  // Null if there is none, or the store has stopped. Whoever is given one may use it as long as it
  // holds it; it may be retired meanwhile, and then refuses what it is asked.
  std::shared_ptr<Replica> Find(RegionId region) const;
  // Whether a read that found `ready` before its snapshot and `gate` after it may be served.
  bool LeaseHolds(const GateState& gate, Term ready) const;
  struct ConfirmedRead;
  // Why a read of the replica that is described so is refused, whoever leads.
  std::optional<RegionError> Mismatch(const RequestHeader& header, const GateState& gate) const;
  void ServeRead(Replica& replica, const RequestHeader& header, Reader reader,
                 std::string question);
  void ServeConfirmed(ConfirmedRead read, Reader reader);
  // Gives a reader its first turn, and sees to the others. `marks_before`: the version of the
  // region's marks before the snapshot was taken.
  void Serve(Replica& replica, const RequestHeader& header, std::uint64_t marks_before,
             LongReads::Read read);
  // Those that live.
  std::vector<std::shared_ptr<Watcher>> watchers() const;
  void Receive(StoreId from, std::string_view bytes);
  void ReceivePart(StoreId from, const SnapshotPart& part);
  void ReceiveSnapshot(const SnapshotPart& part);
  // Of another store, which all replicas that have a peer there must learn.
  void OnLiveness(StoreId store, bool live);
  void RouseReplicas() REQUIRES(mutex_);
  void ReceivePledgeQuery(StoreId from, PledgeQuery query);
  void NoteLeader(const Replica& replica);
  void GreetPeersOf(const Region& region);
  void CountRequest(Replica& replica);
  void Maintain();

  // --- store_memory.cc: how memory is got back from the logs.
  void RelieveLogMemory();
  void EvictLogs(std::size_t step);

  // Replica::Host.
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
  void OnStuck(RegionId region) override { repair_.OnDefect(region); }
  void OnStartsOver(const Region& applied, PeerId self, const raft::HardState& state) override;

  const Options options_;
  Parts parts_;
  Observer observer_;
  const std::unique_ptr<wal::LogStreams> logs_;
  DiskGuard disk_;
  std::unique_ptr<DiskMonitor> disk_monitor_;
  std::unique_ptr<NodeBeat> beat_;  // Outlives the replicas.
  LogMemory log_memory_;            // Likewise.
  LogMetrics log_metrics_;          // Likewise.
  LongReads long_reads_;
  std::vector<std::unique_ptr<LongReads>> queries_;        // One for each of their executors.
  std::vector<std::unique_ptr<Ticker>> tickers_;           // One for each executor of regions,
  std::vector<std::unique_ptr<ApplyGroup>> apply_groups_;  // and for each of apply.
  std::unique_ptr<SnapshotSender> sender_;                 // Only on the background executor,
  std::unique_ptr<SnapshotReceiver> receiver_;             // as all up to the mutex.
  DamageRepair repair_{RepairParts()};
  std::atomic<std::uint64_t> changes_ = 0;
  LoadSamples samples_;
  std::unique_ptr<Salvage> salvage_;

  mutable Mutex mutex_;
  // One replica of a region at a time. A retired one stays until nothing of it is left on disk, and
  // keeps its place: a later peer of the region finds log, engine and files as if nobody had been
  // here. By its region's id it is on the same executors.
  std::map<RegionId, std::shared_ptr<Replica>> replicas_ GUARDED_BY(mutex_);
  std::vector<RegionId> asked_ GUARDED_BY(mutex_);  // See TakeRequests().
  std::set<RegionId> led_ GUARDED_BY(mutex_);
  RegionMap region_map_ GUARDED_BY(mutex_);
  std::map<RegionId, Newcomer> newcomers_ GUARDED_BY(mutex_);  // Without a replica.
  std::map<RegionId, Tombstone> tombstones_ GUARDED_BY(mutex_);
  std::vector<std::weak_ptr<Watcher>> watchers_ GUARDED_BY(mutex_);
  std::weak_ptr<ReadAdmission> read_admission_ GUARDED_BY(mutex_);
  std::map<RegionId, Index> differences_ GUARDED_BY(mutex_);  // See OnDifference().
  bool started_ GUARDED_BY(mutex_) = false;
  bool stopped_ GUARDED_BY(mutex_) = false;
};

}  // namespace rutile::store
