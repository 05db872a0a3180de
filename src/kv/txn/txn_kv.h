#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "base/live.h"
#include "env/env.h"
#include "kv/lock/pessimistic_locks.h"
#include "kv/timestamp/max_timestamp_sync.h"
#include "kv/timestamp/max_ts_limit.h"
#include "kv/txn/range_commands.h"
#include "kv/txn/txn_commands.h"
#include "kv/txn/txn_reads.h"
#include "kv/txn/txn_scheduler.h"
#include "kv/txn/txn_types.h"
#include "kv/txn/txn_validator.h"
#include "store/region_access.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// The node's configuration of the transactional API.
struct TxnLimits {
  Live<std::size_t> max_key_bytes = std::size_t{8} << 10;
  Live<std::size_t> max_value_bytes = std::size_t{6} << 20;
  Live<std::uint32_t> max_scan_limit = 100'000;  // Both pairs and locks count toward it.
  // These keep one Inspect() within a fraction of a second and below the maximum message size.
  mvcc::InspectLimits inspect = {.records = 250'000, .bytes = std::size_t{16} << 20};
  TxnScheduler::Options scheduler = {};
  PessimisticLocks::Options locks = {};
  MaxTsLimit::Options max_ts = {};
};

// The transactional API of one store, the counterpart of TiKV's Storage.
//
// It forwards each call to one of three components, which document the calls: TxnReads serves
// reads, TxnCommands executes the write commands of transactions, and RangeCommands deletes or
// flashes back key ranges. It also owns what they share: the request validator, the concurrency
// manager, which orders reads against async commits, and the limit on max_ts.
//
// Thread-safe. `done` runs exactly once, possibly before the call returns.
class TxnKv {
 public:
  using Items = TxnItems;
  using Walker = TxnReads::Walker;

  // The store and the executor outlive the object. Neither they nor `timestamps` call back after it
  // is destroyed. Without `timestamps`, all transactions use 2PC and max_ts is not limited.
  // Without `timestamped_writes`, change feeds do not learn of range deletions.
  TxnKv(store::RegionAccess& store, Executor& executor, const TxnLimits& limits,
        TimestampSource timestamps = {}, TimestampedWrites* timestamped_writes = nullptr);

  // Applies the limits that can change at run time, those of type Live.
  void SetLimits(const TxnLimits& limits);
  const TxnValidator& validator() const { return validator_; }

  // --- Reads. See TxnReads.

  void Get(const store::RequestHeader& header, std::string key, mvcc::View view,
           TxnDone<mvcc::ReadResult> done) {
    reads_.Get(header, std::move(key), std::move(view), std::move(done));
  }
  void BatchGet(const store::RequestHeader& header, std::vector<std::string> keys, mvcc::View view,
                TxnDone<Items> done) {
    reads_.BatchGet(header, std::move(keys), std::move(view), std::move(done));
  }
  void Scan(const store::RequestHeader& header, TxnScan scan, mvcc::View view,
            TxnDone<Items> done) {
    reads_.Scan(header, std::move(scan), std::move(view), std::move(done));
  }
  void Walk(const store::RequestHeader& header, const KeyRange& range, mvcc::View view,
            Walker walker, TxnDone<Walked> done) {
    reads_.Walk(header, range, std::move(view), std::move(walker), std::move(done));
  }
  std::optional<store::LeaseState> SeekRegion(std::string_view key) const {
    return reads_.SeekRegion(key);
  }
  void ScanLocks(const store::RequestHeader& header, mvcc::LockScan scan,
                 TxnDone<std::vector<mvcc::KeyIsLocked>> done) {
    reads_.ScanLocks(header, std::move(scan), std::move(done));
  }
  void GetFlushed(const store::RequestHeader& header, std::vector<std::string> keys,
                  mvcc::Timestamp start, TxnDone<std::vector<FlushedKey>> done) {
    reads_.GetFlushed(header, std::move(keys), start, std::move(done));
  }
  void Inspect(const store::RequestHeader& header, std::string key,
               TxnDone<mvcc::KeyRecords> done) {
    reads_.Inspect(header, std::move(key), std::move(done));
  }
  void InspectFirst(const store::RequestHeader& header, mvcc::Timestamp start,
                    TxnDone<std::optional<InspectedKey>> done) {
    reads_.InspectFirst(header, start, std::move(done));
  }
  mvcc::Timestamp MinResolvedTs(std::string_view start, std::string_view end) {
    return reads_.MinResolvedTs(start, end);
  }
  txn::StatusCache& statuses() { return reads_.statuses(); }

  // --- Write commands. See TxnCommands.

  void PessimisticLock(const store::RequestHeader& header, LockRequest request,
                       TxnDone<txn::PessimisticLockOutcome> done) {
    commands_.PessimisticLock(header, std::move(request), std::move(done));
  }
  void PessimisticRollback(const store::RequestHeader& header,
                           txn::PessimisticRollbackRequest request, TxnDone<txn::Outcome> done) {
    commands_.PessimisticRollback(header, std::move(request), std::move(done));
  }
  void Prewrite(const store::RequestHeader& header, txn::PrewriteRequest request,
                TxnDone<txn::PrewriteOutcome> done) {
    commands_.Prewrite(header, std::move(request), std::move(done));
  }
  void Commit(const store::RequestHeader& header, txn::CommitRequest request,
              TxnDone<txn::Outcome> done) {
    commands_.Commit(header, std::move(request), std::move(done));
  }
  void Rollback(const store::RequestHeader& header, txn::RollbackRequest request,
                TxnDone<txn::Outcome> done) {
    commands_.Rollback(header, std::move(request), std::move(done));
  }
  void Heartbeat(const store::RequestHeader& header, txn::HeartbeatRequest request,
                 TxnDone<txn::HeartbeatOutcome> done) {
    commands_.Heartbeat(header, std::move(request), std::move(done));
  }
  void CheckStatus(const store::RequestHeader& header, txn::StatusRequest request,
                   TxnDone<txn::StatusOutcome> done) {
    commands_.CheckStatus(header, std::move(request), std::move(done));
  }
  void CheckSecondaryLocks(const store::RequestHeader& header, txn::SecondaryLocksRequest request,
                           TxnDone<txn::SecondaryLocksOutcome> done) {
    commands_.CheckSecondaryLocks(header, std::move(request), std::move(done));
  }
  void Resolve(const store::RequestHeader& header, txn::ResolveRequest request,
               TxnDone<txn::Outcome> done) {
    commands_.Resolve(header, std::move(request), std::move(done));
  }
  void Cleanup(const store::RequestHeader& header, txn::RollbackRequest request,
               TxnDone<txn::Outcome> done) {
    commands_.Cleanup(header, std::move(request), std::move(done));
  }

  // --- Range commands. See RangeCommands.

  void DeleteRange(const store::RequestHeader& header, std::string_view start, std::string_view end,
                   bool notify_only, TxnDone<RangeRemoved> done) {
    ranges_.DeleteRange(header, start, end, notify_only, std::move(done));
  }
  void DestroyRange(std::string_view start, std::string_view end, TxnDone<RangeRemoved> done) {
    ranges_.DestroyRange(start, end, /*is_raw=*/false, std::move(done));
  }
  void DestroyRawRange(std::string_view start, std::string_view end, TxnDone<RangeRemoved> done) {
    ranges_.DestroyRange(start, end, /*is_raw=*/true, std::move(done));
  }
  void PrepareFlashback(const store::RequestHeader& header, RegionFlashback::Request request,
                        TxnDone<FlashbackDone> done) {
    ranges_.PrepareFlashback(header, std::move(request), std::move(done));
  }
  void Flashback(const store::RequestHeader& header, RegionFlashback::Request request,
                 TxnDone<FlashbackDone> done) {
    ranges_.Flashback(header, std::move(request), std::move(done));
  }

  // --- Components.

  const Clock& clock() const { return reads_.clock(); }
  const TxnScheduler& scheduler() const { return commands_.scheduler(); }
  TxnScheduler& scheduler() { return commands_.scheduler(); }
  const txn::ConcurrencyManager& concurrency() const { return concurrency_; }
  txn::ConcurrencyManager& concurrency() { return concurrency_; }
  const MaxTimestampSync& max_timestamp_sync() const { return commands_.max_timestamp_sync(); }
  const PessimisticLocks& locks() const { return *commands_.locks(); }

 private:
  // Each member may refer to those above it.
  TxnValidator validator_;
  txn::ConcurrencyManager concurrency_;
  MaxTsLimit ts_limit_;
  TxnCommands commands_;
  TxnReads reads_;
  RangeCommands ranges_;
};

}  // namespace rutile::kv
