#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "raft/raft.h"
#include "store/apply/apply_queue.h"
#include "store/log/log_ages.h"
#include "store/options.h"
#include "store/read/read_delegate.h"
#include "store/region/peer_addresses.h"
#include "store/replica/proposals.h"
#include "store/replica/replica_deps.h"
#include "store/replica/replica_host.h"
#include "store/replica/replica_requests.h"
#include "store/replica/replica_status.h"

namespace rutile::store {

// One replica of one region: runs a raft::Raft against the node's disk, network and engine.
//
// Everything happens on the replica's executor; calls marked "any thread" post to it.
//
// Lives as long as somebody holds it: the store, and for a call whoever was given it. Its own tasks
// know it weakly: they keep it alive while they run, and do nothing when it is gone. So it ends
// with the store, or when it was retired and the last such call returns.
class Replica final : public Ticker::Client, public std::enable_shared_from_this<Replica> {
 public:
  using Parts = ReplicaParts;
  using Host = ReplicaHost;
  using Recovered = RecoveredReplica;
  using Eviction = LogEviction;
  using LogHint = ReplicaLogHint;

  // `region` without peers: the replica waits for its first snapshot.
  static std::shared_ptr<Replica> Create(const ReplicaOptions& options, const Parts& parts,
                                         Host& host, Region region, PeerId self, std::uint64_t seed,
                                         const Recovered& recovered,
                                         std::unique_ptr<StateMachine> machine);
  Replica(const ReplicaOptions& options, const Parts& parts, Host& host, Region region, PeerId self,
          std::uint64_t seed, const Recovered& recovered,
          std::unique_ptr<StateMachine> machine);  // Create() does the rest.
  ~Replica() override;
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  void Start();  // Without it the replica begins when it is asked, or roused by its Ticker.

  // --- Any thread.

  // `done` runs at once, with ServerIsBusy, when too much waits already.
  void Write(WriteRequest request);
  void Read(ReadRequest request);
  // From the store `from`; zero for a message of this store to its own replica.
  void OnMessage(StoreId from, raft::Message message, std::uint64_t pledge = 0);
  void TransferLeadership(PeerId to);
  void TakeOver(std::vector<std::string> first_commands, UniqueFunction<void(Status)> done);
  void ForceCommit();  // Store::Salvage describes TakeOver() and ForceCommit().
  void OnPledgeQuery(const PledgeQuery& query);
  // Its log keeps old segments alive: a replica whose clock is stopped lets go of what it may.
  void CollectIfQuiet();
  void ChangeMembers(ChangeRequest request);
  void Split(SplitRequest request);
  // Its region is new, and where it was a part of another, that one is led from this store.
  // `only_in_turn`: of many parts, each store leads its share instead.
  void LeadAtOnce(bool only_in_turn = false);
  // Stops and leaves its data to the target of `freeze`. Asked until it says that it has.
  Room Yield(const Freeze& freeze);
  // `region` was applied somewhere. Retires if this peer was removed.
  void OnNews(Region region);
  // The group goes on without this peer, for good: answers whoever waits for it, and takes no
  // further part. Host::OnRetired follows when all that is under way has ended.
  void Retire();
  // Unless its data are intact, the replica gives up leadership and works towards a rebuild.
  void OnDamage(DataState state);
  bool is_stuck() const { return apply_.is_stuck(); }
  void OnRebuildQuery(StoreId from, const RebuildQuery& query);
  void OnRebuildPermit(const RebuildPermit& permit);
  void EvictLog(const Eviction& eviction);
  LogHint log_hint() const;
  void OnSnapshotSent(PeerId to, LogId id, bool sent);  // Or given up.
  // Nothing if the replica is retired by then.
  void CollectStatus(UniqueFunction<void(std::optional<ReplicaStatus>)> done);
  GateState gate() const { return gate_.Get(); }
  std::atomic<std::uint64_t>& requests() { return requests_; }  // See Store::TakeRequests().
  Term ready_term() const { return gate_.ready_term(); }        // See ReadGate.
  MarksCache& marks() { return apply_.marks(); }
  void LookAt(Index at, ApplyQueue::Look look) { apply_.PushLook(at, std::move(look)); }
  Index installed() const { return apply_.installed(); }
  Index committed() const { return Index(committed_.load(std::memory_order_relaxed)); }
  std::uint64_t records_changed() const { return apply_.records_changed(); }
  RegionId region_id() const { return region_id_; }
  PeerId self() const { return self_; }
  const StateMachine& machine() const { return apply_.machine(); }

  // --- The replica's executor.
  const raft::Raft& raft() const { return raft_; }
  const Region& region() const { return *region_; }
  // A snapshot whose data are not in the engine yet.
  bool is_installing() const { return installing_.has_value(); }

 private:
  using Reads = std::vector<ReadRequest>;  // That asked together.

  ApplyQueue::Callbacks ApplyCallbacks();

  // A task that does nothing once the replica is gone.
  template <class Work>
  Task WhileAlive(Work work) {
    return [weak = weak_from_this(), work = std::move(work)]() mutable {
      if (const auto alive = weak.lock()) work();
    };
  }

  // --- replica_lifecycle.cc
  void Change(ChangeRequest request);
  void TakeNews(const Region& region);
  void BeginRetirement();
  void EndRequests();
  void MaybeRetired();
  void Hear(StoreId from, const raft::Message& message);
  bool Takes(const raft::Message& message) const;
  void AskIfSilent();
  void NoteMended();
  void StopForGood();  // Takes no further part; MaybeRetired() says when that is so.

  // --- replica_sleep.cc
  bool LetsOthersFirst() const override;
  void Rouse() override;
  void RouseForClient();
  bool GiveWay() override;
  bool NeedsTicks() const;
  void KeepTicking();
  bool IsSuccessor() const;
  bool IsLeaderGone() const;
  void HastenElection();  // If the leader's store is dead, or no leader is known.
  void HeedLiveness();    // Tells the core if it may have changed.
  void TellLiveness();

  // --- replica_pledge.cc
  std::uint64_t PledgeWith(const raft::Message& message, const Peer& to);  // The epoch, or zero.
  void HeedPledge(Instant now);
  void HearCandidate(const raft::Message& message);
  void EndPledge();
  void RenewBacking();
  void TakePledge(StoreId from, const raft::Message& message, std::uint64_t epoch);
  void HeedBacking(Instant now);

  // --- replica_split.cc
  void ProposeSplit(SplitRequest request);
  Status ObstacleToSplit() const;  // Another try may find none.
  bool IsSplitting() const;        // One is committed, and not applied here.
  // The region has changed, and `parts` were split off from it.
  void BeginParts(const Region& region, const std::vector<Region>& parts);
  bool TakeRegion();  // As it was applied; false: it has not changed.
  void TellRegion();
  bool MustReplay() const;      // See LastSplit::replay_to.
  bool MayBeSplitting() const;  // By what is committed.
  bool MayLoseParts() const;
  void KeepParts(StoreId from, raft::Message message);  // Takes it in when that is not so.
  void LeadParts();

  // --- replica_merge.cc
  bool MayBeFrozen() const;  // By an entry of this leader's log that is not applied yet.
  void MakeRoom(Growth growth);

  // --- replica_rebuild.cc
  void OnApplyDamage(const Status& status, bool is_stuck);  // On the apply executor.
  void SetDataState(DataState state);
  bool MayStartOver() const;
  void AskForRebuild();
  void SendRebuildQuery();
  void NoteSnapshotWanted(PeerId to);
  raft::HardState StateWithoutLog() const;  // What it has promised, for an empty log.

  // --- replica_memory.cc
  void EvictNow(const Eviction& eviction);
  void NoteCachedLog();
  void HeedLogMemory();

  // --- replica_collect.cc
  void CollectLog();
  // How far the log may be forgotten, of `target`.
  Index KeepForSnapshots(Index target);
  // Why the log cannot be kept from there on; empty if it can.
  std::string LackOfLog(Index kept_from) const;
  void DropUnused(LogId snapshot);  // Its file, if it is not to be installed.

  // What has been admitted takes its place in the queue.
  void Enqueue(WriteRequest request);
  void Enqueue(ReadRequest request);
  bool Tick() override;
  void TellRemoved(const Region& before, int times = 5);
  void FlushWrites();
  void FlushReads();
  void FlushDurable();
  void FlushApplied();
  void WatchLog();
  void CheckDisk();
  void SetPriority();  // Low with a late log, an unhealthy disk or damaged data.

  void Handle(raft::Effects effects);  // Carries out what the core asks for.
  void PublishGate();
  std::uint64_t Generation() const { return raft_.term().value() + installs_; }  // Never falls.
  void NoteForwardedReads(const raft::Messages& messages);
  std::string AnswerQuestions(std::string_view questions);
  // `installs`: with it the log begins after a snapshot.
  void SubmitWrite(raft::LogWrite write, bool installs);
  void SendMessages(const raft::Messages& messages);
  void HandOut(LogSlice committed);
  void StartColdRead(const raft::ColdRead& read);
  void WantSnapshot(PeerId to);
  void OnReadReady(raft::ReadReady ready);
  void ServeReads();
  std::optional<RegionError> Refusal(const std::optional<RegionEpoch>& epoch, PeerId peer) const;
  bool MayPark();
  void Unpark();
  NotLeader NotLeaderError() const;
  NotLeader NotLeaderIn(const Region& region, PeerId leader) const;  // Any thread.

  // Constant after construction.
  const ReplicaOptions& options_;  // The store's.
  const Parts parts_;
  Host& host_;
  const RegionId region_id_;
  const PeerId self_;
  Admission admission_;  // Any thread. Before all that holds what it has admitted.

  // Only on the replica's executor.
  std::shared_ptr<const Region> region_;
  PeerAddresses addresses_;
  Instant heard_leader_ = {};  // Or asked whether there is one.
  bool retired_ = false;
  Rebuild rebuild_;
  Rare<Region> applied_region_;  // Once apply has stopped.
  Rare<Region> last_news_;       // The newest that this peer was told, if any.
  bool told_retired_ = false;
  bool is_removed_ = false;  // For sure, whatever last_news_ says.
  SeededRandom random_;
  raft::Raft raft_;
  Proposals proposals_;
  std::uint64_t next_read_id_ = 1;
  std::map<raft::ReadId, Reads> asked_reads_;           // Waiting for the quorum.
  std::multimap<Index, ConfirmedReads> waiting_reads_;  // Waiting for apply.
  std::vector<WriteRequest> parked_writes_;
  std::vector<ReadRequest> parked_reads_;
  Instant parked_until_ = {};
  bool ticks_ = false;               // It is on its Ticker's list.
  std::uint64_t liveness_seen_ = 0;  // NodeBeat::changes() when the core was last told.
  Instant may_hasten_from_ = {};
  std::optional<Pledge> pledge_;            // That it has given,
  Instant asked_leader_ = {};               // and when it last asked whether it is still needed.
  std::shared_ptr<const Backing> backing_;  // Of a leader.
  Instant next_collect_ = {};
  Instant log_late_until_ = {};
  bool log_is_late_ = false;
  DiskCondition disk_ = DiskCondition::kHealthy;  // The condition that the priority reflects.
  // Applied positions by the engine's sequence: what the log may forget once the engine is flushed.
  raft::RingQueue<std::pair<std::uint64_t, Index>> applied_at_;
  Index flushed_applied_ = {};
  LogAges log_ages_;
  bool held_back_ = false;           // As a follower: for want of memory.
  std::uint64_t installs_ = 0;       // Ordered since the replica was opened.
  std::optional<LogId> installing_;  // The newest, until its data are in the engine.
  LastSplit split_ = {};
  LogId merge_at_ = {};  // The last step of a merge that it has proposed is there, or before.
  bool yields_ = false;
  // In this term this leader has let followers serve reads, which may show what it knows as
  // committed and has not applied yet.
  Term followers_read_ = {};

  // Any thread.
  std::atomic<std::size_t> cached_log_bytes_ = 0;  // See LogHint.
  std::atomic<std::uint64_t> ahead_entries_ = 0;
  std::atomic<std::uint64_t> committed_;
  std::atomic<bool> poisoned_ = false;
  std::atomic<bool> impaired_;  // See raft::HardState.
  std::atomic<Room> yielded_ = Room::kNotYet;
  ReadGate gate_;
  std::atomic<std::uint64_t> requests_ = 0;
  ApplyQueue apply_;
  Mutex mutex_;
  bool closed_ GUARDED_BY(mutex_) = false;  // Nothing gathers any more: it is being retired.
  std::vector<WriteRequest> incoming_writes_ GUARDED_BY(mutex_);
  std::vector<ReadRequest> incoming_reads_ GUARDED_BY(mutex_);
  std::size_t log_writes_ GUARDED_BY(mutex_) = 0;                // Submitted and not completed.
  bool awaits_log_ GUARDED_BY(mutex_) = false;                   // To be retired.
  std::optional<raft::Mark> durable_ GUARDED_BY(mutex_);         // Newest not yet told to the core.
  std::optional<Index> applied_ GUARDED_BY(mutex_);              // Likewise.
  std::shared_ptr<const Region> new_region_ GUARDED_BY(mutex_);  // As applied; not taken up yet.
  std::vector<Region> new_parts_ GUARDED_BY(mutex_);             // Likewise, split off from it.
};

}  // namespace rutile::store
