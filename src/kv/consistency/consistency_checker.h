#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "kv/consistency/check_message.h"
#include "kv/consistency/check_pass.h"
#include "kv/consistency/check_records.h"
#include "kv/consistency/region_check.h"
#include "store/region_access.h"
#include "store/store_watcher.h"

namespace rutile::store {
class Store;
}

namespace rutile::kv {

// Runs the consistency check, which finds replicas whose data is readable but wrong. Causes include
// faulty memory, a disk that silently lost a write, and bugs.
//
// Every few seconds, the store that leads a region asks all its replicas to hash one slice of their
// data at the same applied index. This is a round, and the rounds that cover a whole region are a
// pass. If one replica differs from the majority (see ConsistencyCheckPass), its store is sent a
// verdict and rebuilds it (Store::OnConsistencyCheckFailed()).
//
// A region counts as diverged from a confirmed mismatch until a whole pass has found none. All its
// replicas record that, and whichever leads reports it and checks it in every second round.
//
// An operator can also have a region checked at once, without pauses between the rounds; see
// RegionCheck. A replica serves one query at a time, so the background check leaves that region
// out.
//
// A majority is right only if it shares the replica's history. Earlier releases derived the cluster
// id from the --cluster list, so nodes that were wiped and bootstrapped the cluster again look like
// the replica's peers. In such a cluster, a replica is rebuilt only if it has matched the others
// before.
//
// It runs on one executor, except where noted.
class ConsistencyChecker final : public store::StoreWatcher,
                                 public std::enable_shared_from_this<ConsistencyChecker> {
 public:
  struct Options {
    Duration interval = Seconds(5);  // The time between slices. Zero disables the check.
    std::size_t slice_bytes = std::size_t{16} << 20;
    // The number of bytes that one task hashes before it yields the shared executor.
    std::size_t time_slice_bytes = std::size_t{1} << 20;
    Duration timeout = Seconds(20);  // How long a round waits for replies.
    // Returns whether this cluster's id is unique to its bootstrap. Any thread may call it.
    std::function<bool()> has_unique_cluster_id = [] { return true; };
    std::function<bool()> has_check_records = [] { return true; };  // See store::StoreOptions.
  };
  struct Deps {
    store::Store& store;  // It outlives the checker.
    engine::KvEngine& engine;
    Executor& executor;
    const Clock& clock;
    Logger& logger;
    // Returns the executor that hashes a region's data. If it is null, `executor` does.
    std::function<Executor&(RegionId)> executor_for = {};
    std::uint64_t process = 0;  // A random number that identifies this process.
  };
  struct Request {
    RegionId region = {};
    std::size_t max_records = 0;  // The most differing records that are reported.
    bool repairs = false;         // A replica that alone differs from the majority is rebuilt.
  };
  using CheckDone = UniqueFunction<void(const Result<RegionCheckReport>&)>;
  struct Totals {
    std::uint64_t bytes = 0;        // Bytes found equal, summed over all checks.
    std::uint64_t differences = 0;  // Confirmed mismatches.
  };

  // Create it with std::make_shared.
  ConsistencyChecker(const Deps& deps, const Options& options)
      : deps_(deps), options_(options), records_(deps.engine, options.has_check_records) {}

  void Start();
  Totals totals() const { return {.bytes = bytes_.load(), .differences = differences_.load()}; }

  // Reports the diverged regions that this store leads, and its replicas that differ from the
  // others but were not rebuilt. Thread-safe.
  std::vector<Problem> Problems() const;

  // Returns the diverged regions that this store leads. Thread-safe.
  std::vector<store::LeaseState> ListDiverged() const;

  // Checks a whole region now, and records the outcome like that of a background pass. It fails
  // with kUnavailable unless this store leads the region and its epoch stays the same. Thread-safe.
  void CheckNow(const Request& request, CheckDone done);

  // These implement StoreWatcher.
  void OnRegionChanged(RegionId region) override;
  void OnDatagram(StoreId from, const store::Datagram& datagram) override;

 private:
  // The check of one slice, while it waits for replies.
  struct Round {
    std::uint64_t number = 0;
    store::Region region = {};
    Instant until = {};  // The deadline for replies.
    Index at = {};       // The applied index at which the replicas hashed the slice.
    ConsistencyCheckPass::Replies replies = {};
  };

  // A check that CheckNow() has started.
  struct Requested {
    RegionCheck check;
    bool repairs = false;
    CheckDone done = {};
    // Only a pass at a later index than a known mismatch can clear it. So the first round waits
    // until this index is applied, but not beyond `waits_until`.
    Index first_index = {};
    Instant waits_until = {};
  };

  // Finishes a round that has timed out, and starts one for the next region that is due.
  void Tick();
  // Starts a round for the next diverged region, and returns whether there is one.
  bool BeginWithDiverged();
  void Begin(const store::LeaseState& lease_state);
  void BeginRequested(const Request& request, CheckDone done);
  // Advances all requested checks, for as long as there are any.
  void PollRequested();
  // Finishes the round of a requested check if it is over, and begins the next or ends the check.
  void AdvanceRequested(RegionId region);
  void EndRequested(RegionId region, const Status& status);
  // Sends `query` to all replicas, for the index at which the leader's log ends.
  void SendQueries(const store::Region& region, const SliceQuery& query);
  void OnQuery(StoreId from, const SliceQuery& query);
  // Posts the next piece of hashing to the region's executor.
  void HashSlice(StoreId to, SliceReply reply, std::shared_ptr<DataHasher> hasher);
  void OnReply(const SliceReply& reply);
  void FinishRound();
  void AddCooldown(RegionId region, std::uint64_t bytes, bool ends_pass);
  void SendOutcome(const store::Region& region, const CheckOutcome& outcome);
  void SendVerdict(const store::Peer& peer, const SliceVerdict& verdict);
  // Records from a leader's query when all replicas of the region last matched.
  void RecordAgreement(const SliceQuery& query);
  void OnOutcome(const CheckOutcome& outcome);
  // Returns whether the local replica has matched the others in its current key range.
  bool HasAgreed(RegionId region);
  void OnVerdict(const SliceVerdict& verdict);

  const Deps deps_;
  const Options options_;

  std::uint64_t next_number_ = 1;
  RegionId last_ = {};           // The region that was checked or skipped last.
  RegionId last_diverged_ = {};  // The same among the diverged regions.
  bool is_turn_of_diverged_ = false;
  std::optional<Round> round_;
  // The progress of the pass over each region that this store leads or has led.
  std::map<RegionId, ConsistencyCheckPass> passes_;
  // A region is not checked for a while after each pass, in proportion to its size. Otherwise a
  // small store would read the same data continuously.
  struct Cooldown {
    Duration accrued = {};  // The pause that the current pass has accumulated so far.
    Instant until = {};     // The region is not checked before this time.
  };
  std::map<RegionId, Cooldown> cooldowns_;
  std::map<RegionId, Requested> requested_;
  bool is_polling_ = false;  // A call of PollRequested() is scheduled.
  CheckRecords records_;
  // A region's epoch version, and the applied index of the first check at that version. An earlier
  // match says nothing about keys that a merge has added.
  struct RangeSince {
    std::uint64_t version = 0;
    Index at = {};
  };
  std::map<RegionId, RangeSince> ranges_;
  // When each peer was last sent a verdict. It is used to rate-limit rebuilds.
  std::map<PeerId, Instant> verdict_sent_at_;
  mutable Mutex mutex_;
  // The local replicas that differ from the majority but were not rebuilt; see Problems().
  std::map<RegionId, PeerId> divergent_replicas_ GUARDED_BY(mutex_);
  std::atomic<std::uint64_t> bytes_ = 0;
  std::atomic<std::uint64_t> differences_ = 0;
};

}  // namespace rutile::kv
