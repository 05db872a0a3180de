#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/key_range.h"
#include "base/live.h"
#include "base/status.h"
#include "base/task.h"
#include "env/env.h"
#include "kv/lock/pessimistic_locks.h"
#include "kv/timestamp/max_timestamp_sync.h"
#include "kv/timestamp/max_ts_limit.h"
#include "kv/timestamp/resolved_timestamps.h"
#include "kv/txn/region_flashback.h"
#include "kv/txn/txn_read_admission.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/inspect.h"
#include "mvcc/lock_scan.h"
#include "mvcc/reader.h"
#include "mvcc/scanner.h"
#include "store/region/region_error.h"
#include "store/store.h"
#include "txn/actions/check_secondary_locks.h"
#include "txn/actions/check_status.h"
#include "txn/actions/commit.h"
#include "txn/actions/heartbeat.h"
#include "txn/actions/outcome.h"
#include "txn/actions/pessimistic_lock.h"
#include "txn/actions/pessimistic_rollback.h"
#include "txn/actions/prewrite.h"
#include "txn/actions/resolve.h"
#include "txn/actions/rollback.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// What the transactional calls accept; configuration of the node.
struct TxnLimits {
  Live<std::size_t> max_key_bytes = std::size_t{8} << 10;
  Live<std::size_t> max_value_bytes = std::size_t{6} << 20;
  Live<std::uint32_t> max_scan_limit = 100'000;  // Pairs and locks of one scan.
  // Of one look into the records. A fraction of a second, and less than a message may have.
  mvcc::InspectLimits inspect = {.records = 250'000, .bytes = std::size_t{16} << 20};
  TxnScheduler::Options scheduler = {};
  PessimisticLocks::Options locks = {};
  MaxTsLimit::Options max_ts = {};
};

// The answer to a transactional call: a T, a region error, or a Status whose message is for the
// user (a bad argument, or records that contradict each other).
template <class T>
using TxnReply = std::variant<T, store::RegionError, Status>;
template <class T>
using TxnDone = UniqueFunction<void(TxnReply<T>)>;

// A range of keys: of users in reads, in the form of region borders in removals.
struct KeyBorders {
  std::string lower = {};
  std::string upper = {};  // Exclusive; empty: the end of all keys.
};

// Forward: [start, end) with `start` in the region; an empty `end` is no bound. Reverse: from below
// `start` down to `end`, both as the protocol has them: start is the exclusive upper bound, in the
// region or its end, and empty for that; end is the inclusive lower one.
struct TxnScan {
  std::string start = {};
  std::string end = {};
  std::uint32_t limit = 0;  // Pairs and locks.
  bool key_only = false;
  bool reverse = false;
  std::uint32_t sample_step = 0;  // As in mvcc::Scanner::Options.
};

struct Walked {};
struct RangeRemoved {};
struct FlashbackDone {};
// What a pipelined transaction has flushed to a key; nothing: that it is deleted.
struct FlushedKey {
  std::string key = {};
  std::optional<std::string> value = {};
};
struct InspectedKey {
  std::string key = {};
  mvcc::KeyRecords records = {};
};

// The transactional calls of one store: reads at a timestamp, and the actions of src/txn run by a
// TxnScheduler. Checks arguments. The changes of an answered outcome are empty: they are applied.
// What started below the safe point of its region (see safe_point.h) neither reads nor locks.
//
// The leader chooses the commit timestamp of transactions that are committed asynchronously or in
// one phase, above all that was read before. Get, BatchGet and Scan are served by followers too
// where `from_follower` allows it: they tell the leader at which timestamp they read when they ask
// it for the moment (see ReadAdmission), or nothing at all where the read may be stale and the
// timestamp is resolved (see ResolvedTimestamps). Of what former leaders have let be read it knows
// by a fresh timestamp in each term (see MaxTimestampSync); until then transactions are prewritten
// for two phases. All else is read at leaders only.
//
// A call is rejected if a timestamp that would raise max_ts, or become a commit timestamp, is too
// far ahead of the oracle (see MaxTsLimit). Rollback and Resolve accept any timestamp, so that
// every existing lock can be removed.
//
// Safe from any thread; `done` runs exactly once, possibly before the call returns.
class TxnKv {
 public:
  using Items = std::vector<mvcc::Scanner::Item>;

  // Terms as for TxnScheduler, and for MaxTimestampSync.
  TxnKv(store::Store& store, Executor& executor, const TxnLimits& limits,
        TimestampSource timestamps = {})
      : store_(store),
        executor_(executor),
        limits_(limits),
        ts_limit_(store.clock(), executor, std::move(timestamps), limits.max_ts),
        sync_(std::make_shared<MaxTimestampSync>(store, concurrency_, ts_limit_.ObservedSource())),
        resolved_(store, concurrency_, ts_limit_.ObservedSource()),
        scheduler_(store, executor, limits.scheduler),
        admission_(std::make_shared<TxnReadAdmission>(concurrency_, ts_limit_)),
        locks_(std::make_shared<PessimisticLocks>(store, scheduler_, concurrency_, executor,
                                                  limits.locks)) {
    store.Watch(locks_);
    store.Watch(sync_);
    store.AdmitReadsBy(admission_);
  }

  void Get(const store::RequestHeader& header, std::string key, mvcc::View view,
           TxnDone<mvcc::ReadAnswer> done);
  // Only the keys that are present or locked, in the order asked for.
  void BatchGet(const store::RequestHeader& header, std::vector<std::string> keys, mvcc::View view,
                TxnDone<Items> done);
  // Clipped to the region. A reversed range holds nothing.
  void Scan(const store::RequestHeader& header, TxnScan scan, mvcc::View view, TxnDone<Items> done);
  // A read of a range that begins in the region, by who brings his own way through it. `walker`
  // is called turn after turn until it returns true. It gets the locks in memory that it must heed.
  using Walker = UniqueFunction<Result<bool>(const store::ReadView& data, const mvcc::View& view,
                                             const mvcc::LockMap& locks)>;
  void Walk(const store::RequestHeader& header, const KeyRange& range, mvcc::View view,
            Walker walker, TxnDone<Walked> done);
  // As Scan(); no lower bound: from the region's start. A limit of zero stands for the highest
  // there is. Up to `latest` this counts as a read: what is committed there later has its locks
  // here.
  void ScanLocks(const store::RequestHeader& header, mvcc::LockScan scan,
                 TxnDone<std::vector<mvcc::KeyIsLocked>> done);

  void Prewrite(const store::RequestHeader& header, txn::PrewriteRequest request,
                TxnDone<txn::PrewriteOutcome> done);
  // Of a pipelined transaction, for itself: what it has prewritten to those of the keys that it
  // has, in the order asked for. Others' locks and what is committed do not show.
  void GetFlushed(const store::RequestHeader& header, std::vector<std::string> keys,
                  mvcc::Timestamp start, TxnDone<std::vector<FlushedKey>> done);
  // Waits for keys that others have, as long as the request says.
  void PessimisticLock(const store::RequestHeader& header, LockRequest request,
                       TxnDone<txn::PessimisticLockOutcome> done);
  void PessimisticRollback(const store::RequestHeader& header,
                           txn::PessimisticRollbackRequest request, TxnDone<txn::Outcome> done);
  void Commit(const store::RequestHeader& header, txn::CommitRequest request,
              TxnDone<txn::Outcome> done);
  void Rollback(const store::RequestHeader& header, txn::RollbackRequest request,
                TxnDone<txn::Outcome> done);
  // Like Rollback(), on behalf of another transaction. It raises max_ts to the start timestamp.
  void Cleanup(const store::RequestHeader& header, txn::RollbackRequest request,
               TxnDone<txn::Outcome> done);
  void Resolve(const store::RequestHeader& header, txn::ResolveRequest request,
               TxnDone<txn::Outcome> done);
  void CheckStatus(const store::RequestHeader& header, txn::StatusRequest request,
                   TxnDone<txn::StatusOutcome> done);
  void CheckSecondaryLocks(const store::RequestHeader& header, txn::SecondaryLocksRequest request,
                           TxnDone<txn::SecondaryLocksOutcome> done);
  void Heartbeat(const store::RequestHeader& header, txn::HeartbeatRequest request,
                 TxnDone<txn::HeartbeatOutcome> done);
  // Of pipelined transactions: so that they keep no timestamp from being resolved for long.
  txn::StatusCache& statuses() { return resolved_.statuses(); }
  // Up to which timestamp this store serves stale reads of [start, end) without asking anybody, as
  // far as it knows; zero: of some region it does not know, or has none. An empty `end` is the end
  // of all keys. Who asks again is told a later one.
  mvcc::Timestamp ResolvedIn(std::string_view start, std::string_view end);
  // All records of a key, for whoever looks for what went wrong: no read in the sense of others, it
  // does not wait for locks and has no timestamp. On the leader, as all reads. At most
  // `inspect` of the limits, and in the second turn: that may take a fraction of a second.
  void Inspect(const store::RequestHeader& header, std::string key, TxnDone<mvcc::KeyRecords> done);
  // The first key of the region with a record of the transaction, and all its records; nothing
  // where there is none. Likewise.
  void InspectFirst(const store::RequestHeader& header, mvcc::Timestamp start,
                    TxnDone<std::optional<InspectedKey>> done);
  // Removes all records of the keys in [start, end), which lies in the region: locks, writes and
  // values, whoever's they are, at once on each replica. An empty `end` is the end of all keys.
  // With `notify_only` the range is checked and nothing else: that announces a removal from all
  // regions (DestroyRange), for which nothing is prepared here.
  //
  // For data that nobody uses any more: it takes no latches and does not look at transactions.
  // What of one is proposed before it goes, what comes after it stays, so a transaction that is
  // under way may be left with half of its records; a lock in memory goes with its prewrite. Who
  // waits for a lock in the region looks again.
  //
  // Raw keys share the family of values. One whose bytes lie between the borders in
  // memory-comparable form goes with the range: who uses both kinds keeps their ranges apart.
  void DeleteRange(const store::RequestHeader& header, std::string_view start, std::string_view end,
                   bool notify_only, TxnDone<RangeRemoved> done);
  // Likewise for a range over any number of regions, with both borders: removes what lies in the
  // regions that this store leads. Who asks all stores reaches all regions. Where the answer is an
  // error some of the range may be removed; a region that nobody leads at the moment is one, too.
  void DestroyRange(std::string_view start, std::string_view end, TxnDone<RangeRemoved> done);

  // See RegionFlashback.
  void PrepareFlashback(const store::RequestHeader& header, RegionFlashback::Request request,
                        TxnDone<FlashbackDone> done);
  void Flashback(const store::RequestHeader& header, RegionFlashback::Request request,
                 TxnDone<FlashbackDone> done);

  // Those that are Live.
  void SetLimits(const TxnLimits& limits);
  const TxnScheduler& scheduler() const { return scheduler_; }
  TxnScheduler& scheduler() { return scheduler_; }
  const txn::ConcurrencyManager& concurrency() const { return concurrency_; }
  const MaxTimestampSync& max_timestamp_sync() const { return *sync_; }
  const PessimisticLocks& locks() const { return *locks_; }

 private:
  Status CheckKey(std::string_view key) const;
  template <class Keys>
  Status CheckKeys(const Keys& keys) const {
    for (const auto& key : keys) RUTILE_RETURN_IF_ERROR(CheckKey(key));
    return {};
  }
  Status CheckRange(std::string_view start, std::string_view end) const;
  Status CheckLimit(std::uint64_t limit) const;
  // Postpones a call whose `timestamp` the limit does not allow yet. Once the oracle has confirmed
  // it, runs `(this->*call)(header, args..., done)`; otherwise `done` gets the error.
  template <class T, class Call, class... Args>
  void VerifyAndRetry(mvcc::Timestamp timestamp, TxnDone<T> done, Call call,
                      const store::RequestHeader& header, Args... args);
  using FlashbackStep = void (*)(RegionFlashback::Parts, const store::RequestHeader&,
                                 RegionFlashback::Request, RegionFlashback::Done);
  void AskFlashback(FlashbackStep step, const store::RequestHeader& header,
                    RegionFlashback::Request request, TxnDone<FlashbackDone> done);
  // Removes what the region has in `range`, which is in it.
  void Remove(const store::RequestHeader& header, const KeyBorders& range,
              TxnDone<RangeRemoved> done);
  // Runs `read` on data that have all that is seen at the view's timestamp, with the view and the
  // locks in memory that it must heed, and hands on what it returns. `locks` are those of this
  // store; where it does not lead, the leader answers `question` with its own. What may take long
  // returns an optional reply: nothing when its turn is over, and then it is run again.
  template <class T, class F>
  void Read(const store::RequestHeader& header, mvcc::View view, std::string question,
            txn::ConcurrencyManager::Locks locks, TxnDone<T> done, F read);
  // Says what is wrong with a read where the region would have been served: see RawKv::Refuse.
  template <class T>
  void Refuse(const store::RequestHeader& header, Status why, TxnDone<T> done);
  // As Read(), on the leader and heeding no locks.
  template <class T, class F>
  void ReadAtLeader(const store::RequestHeader& header, mvcc::Timestamp at, TxnDone<T> done,
                    F read);
  // Runs `act`, whose T is or has an Outcome, on the keys of the request, and hands on what it
  // gave. It may lock keys in memory until its changes are applied.
  template <class T, class Request>
  using Action = Result<T> (*)(mvcc::Reader& reader, const Request& request);
  template <class T, class Request, class F>
  void Act(const store::RequestHeader& header, Request request, F act, TxnDone<T> done);
  template <class T, class Request>
  void Act(const store::RequestHeader& header, Request request, Action<T, Request> act,
           TxnDone<T> done);
  // Of a transaction whose commit timestamp this store chooses.
  Result<txn::PrewriteOutcome> PrewriteBelowReaders(RegionId region, mvcc::Reader& reader,
                                                    const txn::PrewriteRequest& request,
                                                    txn::KeyLocks* locks);

  store::Store& store_;
  Executor& executor_;
  TxnLimits limits_;
  txn::ConcurrencyManager concurrency_;
  MaxTsLimit ts_limit_;
  const std::shared_ptr<MaxTimestampSync> sync_;  // The store knows it, as the last two, weakly.
  ResolvedTimestamps resolved_;
  TxnScheduler scheduler_;
  const std::shared_ptr<TxnReadAdmission> admission_;
  const std::shared_ptr<PessimisticLocks> locks_;
};

}  // namespace rutile::kv
