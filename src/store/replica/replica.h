#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/random.h"
#include "raft/observer.h"
#include "raft/raft.h"
#include "store/admin/group_members.h"
#include "store/admin/split_merge_state.h"
#include "store/apply/apply_queue.h"
#include "store/liveness/election_priority.h"
#include "store/liveness/hibernation.h"
#include "store/liveness/leadership_events.h"
#include "store/liveness/lease_tracker.h"
#include "store/log/log_compactor.h"
#include "store/options.h"
#include "store/read/read_delegate.h"
#include "store/read/read_queue.h"
#include "store/replica/admission.h"
#include "store/replica/parked_requests.h"
#include "store/replica/proposals.h"
#include "store/replica/published_state.h"
#include "store/replica/replica_deps.h"
#include "store/replica/replica_host.h"
#include "store/replica/replica_inbox.h"
#include "store/replica/replica_lifecycle.h"
#include "store/replica/replica_requests.h"
#include "store/replica/replica_status.h"

namespace rutile::store {

// One replica of one region. It drives a raft::Raft with the node's log, network and engine.
//
// Every input, whether a request, a message, a completion or a tick, reaches a task that steps the
// Raft core and passes the resulting effects to Handle(). The state around the core lives in small
// classes that make decisions but do no I/O. Replica connects them and acts on their decisions:
//
//   replica.cc        client requests, peer messages and the core's effects
//   replica_tick.cc   ticks, hibernation, election priority and log compaction
//   replica_admin.cc  the effects of AdminProposer, SplitMergeState and ReplicaLifecycle
//
// All state changes on the replica's executor. The methods marked "any thread" post to it.
//
// The store owns the replica, and shares it with callers for the length of a call. Tasks hold it
// weakly: they keep it alive while they run, and do nothing once it is gone.
class Replica final : public Ticker::Client,
                      public StepQueue::Client,
                      public ApplyListener,
                      public std::enable_shared_from_this<Replica> {
 public:
  using Deps = ReplicaDeps;
  using Host = ReplicaHost;
  using Recovered = RecoveredReplica;
  using Eviction = LogEviction;
  using LogHint = ReplicaLogHint;

  // If `region` has no peers, the replica is uninitialized and waits for its first snapshot.
  // `observer`, if not null, observes the Raft core.
  static std::shared_ptr<Replica> Create(const ReplicaOptions& options, const Deps& deps,
                                         Host& host, Region region, PeerId self, std::uint64_t seed,
                                         const Recovered& recovered,
                                         std::unique_ptr<StateMachine> machine,
                                         raft::Observer* observer);
  // Only Create() calls this.
  Replica(const ReplicaOptions& options, const Deps& deps, Host& host, Region region, PeerId self,
          std::uint64_t seed, const Recovered& recovered, std::unique_ptr<StateMachine> machine,
          raft::Observer* observer);
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  // --- Any thread: requests and messages.

  // Wakes a new replica. Otherwise it starts with its first request, or when its Ticker wakes it.
  // It also resumes a snapshot install that a crash has interrupted.
  void Start();
  // Writes are batched. If too many reads or writes are waiting, their `done` runs immediately with
  // ServerIsBusy.
  void Propose(ProposeRequest request);
  void Read(ReadRequest request);
  // `from` is zero for a local message. `promise_epoch` is the support epoch of the lease promise
  // that came with the message, or zero.
  void OnMessage(StoreId from, raft::Message&& message, std::uint64_t promise_epoch = 0);
  // Handles a follower's query whether its lease promise is still needed, or the reply that it is
  // not.
  void OnPromiseQuery(const LeasePromiseQuery& query);
  // `sent` is false if the transfer was abandoned.
  void OnSnapshotSent(PeerId to, LogId id, bool sent);

  // --- Any thread: administration.

  void TransferLeadership(PeerId to, TransferReason reason = TransferReason::kRequest);
  // Campaigns immediately in a region that has just been created. With `only_if_successor`, only
  // one peer of the region does so (see GroupMembers::IsSuccessor()), which spreads the leaders of
  // many new regions over the stores.
  void CampaignImmediately(bool only_if_successor = false);
  // Passes an event to ReplicaLifecycle. If that stops the replica, its requests fail, and the host
  // is told once nothing is in flight any more.
  void Notify(lifecycle::Event event);
  // These two are steps of unsafe recovery. See UnsafeRecovery.
  void ForceLeader(std::vector<std::string> first_commands, UniqueFunction<void(Status)> done);
  void ForceCommit();
  // Stops keeping the entries up to `index` for other peers, and compacts the log as far as the
  // engine has flushed it.
  void ReleaseLog(Index index);
  void EvictLog(const Eviction& eviction);

  // --- Any thread: inspection.

  // `done` gets nullopt if the replica has stopped by then.
  void CollectStatus(UniqueFunction<void(std::optional<ReplicaStatus>)> done);
  RegionId region_id() const { return members_.region_id(); }
  PeerId self() const { return members_.self(); }
  // See ReadDelegate::Get().
  LeaseState lease_state(Instant needed_at = Instant::max()) const {
    return published_.read_delegate().Get(needed_at);
  }
  // Callers may use only those methods of these two that are marked "any thread".
  PublishedState& published() { return published_; }
  const PublishedState& published() const { return published_; }
  ApplyQueue& apply_queue() { return apply_; }
  const ApplyQueue& apply_queue() const { return apply_; }

  // --- Only on the replica's executor.

  const raft::Raft& raft() const { return raft_; }
  const Region& region() const { return members_.region(); }
  // Returns whether the log starts after a snapshot whose data is not in the engine yet.
  bool is_installing() const { return installing_.has_value(); }

 private:
  // Wraps `work` in a task that does nothing once the replica is gone.
  template <class Work>
  Task WhileAlive(Work work) {
    return [weak = weak_from_this(), work = std::move(work)]() mutable {
      if (const auto alive = weak.lock()) work();
    };
  }

  // --- replica.cc

  // ApplyListener. These run on the apply executor.
  void OnApplied(Index index) override;
  void OnRegionApplied(std::shared_ptr<const Region> changed,
                       std::vector<Region> children) override;
  void OnApplyFailure(const Status& status) override { host_.OnFailure(status); }
  void OnRangeNeeded(RangeExpansion expansion) override;
  void OnMergeCommitted(const Region& source) override { host_.OnMergeCommitted(source); }

  // StepQueue::Client.
  void Step(StoreId from, raft::Message& message, std::uint64_t promise_epoch) override;

  // These two queue an admitted request. Any thread.
  void Enqueue(WriteRequest&& request);
  void Enqueue(ReadRequest request);
  // Each of these four takes one kind of input from the inbox.
  void FlushWrites();
  void FlushReads();
  void FlushDurable();
  void FlushApplied();
  // Returns an error if a request with this epoch and peer cannot be served here, regardless of who
  // is the leader.
  std::optional<RegionError> CheckRequest(const std::optional<RegionEpoch>& epoch,
                                          PeerId peer) const;
  void ResumeParked();
  // The frequent tasks begin with this. With many regions, they find the CPU cache cold.
  void Prefetch() const;
  void ServeReads();
  // Carries out the effects of a step of the Raft core.
  void Handle(raft::Effects effects);
  void PublishLeaseState();
  LeadershipEvents::Context LeadershipContext() const;
  void SendMessages(const raft::Messages& messages);
  // `installs` is true if the write resets the log to a snapshot.
  void SubmitWrite(raft::LogWrite write, bool installs);
  void StartColdRead(const raft::ColdRead& read);
  void RemoveSnapshotOnceUnused(LogId id);

  // --- replica_tick.cc

  // Ticker::Client.
  bool Tick() override;
  bool ShouldDefer() const override;
  void Wake() override;
  bool LacksLeader() const override;
  bool TryYield() override;

  void WakeIfNeeded();
  void WakeForRequest();
  // Campaigns without waiting for the election timer if the leader is unknown or its store is down.
  void MaybeCampaignEarly();
  // Tells the core which peers are on live stores, if that may have changed or `force` is set.
  void SyncLiveness(bool force = false);
  // Releases an expired lease promise, or asks a silent leader's store whether it is still needed.
  void CheckPromise(Instant now);
  void UpdatePriority();
  void CheckLogMemory();
  void CompactLog();

  // --- replica_admin.cc

  void ProposeAdmin(AdminRequest request);
  // Notifies the peers of `before` that have been removed since. The notice is sent `times` times
  // in total.
  void NotifyRemoved(const Region& before, int times = 5);
  // Reports an applied descriptor to the store, which starts any child regions. Then it begins
  // the handover of a merge that has waited for that.
  void ReportRegion();
  // Returns true, and moves from `message`, if its snapshot has to wait for a split.
  bool DeferSnapshot(StoreId from, raft::Message& message);
  void RetryDeferredSnapshots();
  void OnApplyDamage(const Status& status, bool is_stuck) override;  // See ApplyListener.
  // Steps `lifecycle_`, and carries out its effects.
  void StepLifecycle(const lifecycle::Event& event);
  void Stop();
  void MaybeFinishTeardown();

  // These belong to the store, and outlive the replica.
  const ReplicaOptions& options_;
  const Deps& deps_;
  Host& host_;

  // Thread-safe. It is declared before everything that holds an admitted request, to outlive them.
  Admission admission_;

  // Used on the replica's executor, except where their classes say otherwise.
  GroupMembers members_;
  SeededRandom random_;
  raft::Raft raft_;
  std::optional<LogId> installing_;  // The newest snapshot, until its data is in the engine.
  Proposals proposals_;
  ReadQueue reads_;
  ParkedRequests parked_;
  Hibernation hibernation_;
  LeaseTracker lease_;
  ElectionPriority priority_;
  LeadershipEvents leadership_events_;
  LogCompactor compactor_;
  SplitMergeState split_merge_;
  ReplicaLifecycle lifecycle_;

  // Shared with other threads.
  PublishedState published_;
  ApplyQueue apply_;
  ReplicaInbox inbox_;
};

}  // namespace rutile::store
