#pragma once

#include <cstddef>
#include <cstdint>

#include "base/entry_limits.h"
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
  Live<std::size_t> max_value_bytes = kEntryCeilingBytes;
  Live<std::uint32_t> max_scan_limit = UINT32_MAX;  // Both pairs and locks count toward it.
  // These keep one Inspect() within a fraction of a second and below the maximum message size.
  mvcc::InspectLimits inspect = {.records = 250'000, .bytes = std::size_t{16} << 20};
  TxnScheduler::Options scheduler = {};
  PessimisticLocks::Options locks = {};
  MaxTsLimit::Options max_ts = {};
};

// What the components of TxnKv share. It is a base class so that it is constructed before them.
struct TxnSharedState {
  TxnValidator request_validator;
  txn::ConcurrencyManager concurrency_manager;  // It orders reads against async commits.
  MaxTsLimit ts_limit;

  TxnSharedState(const Clock& time, Executor& executor, const TxnLimits& limits,
                 TimestampSource timestamps);
};

// The transactional API of one store, the counterpart of TiKV's Storage.
//
// Its calls are those of three components: TxnCommands executes the write commands of transactions,
// TxnReads serves reads, and RangeCommands deletes or flashes back key ranges. Each may refer to
// those before it.
//
// Thread-safe. `done` runs exactly once, possibly before the call returns.
class TxnKv : private TxnSharedState, public TxnCommands, public TxnReads, public RangeCommands {
 public:
  using Items = TxnItems;

  // The store and the executor outlive the object. Neither they nor `timestamps` call back after it
  // is destroyed. Without `timestamps`, async commit and 1PC fail, and max_ts is not limited.
  // Without `timestamped_writes`, change feeds do not learn of range deletions.
  TxnKv(store::RegionAccess& store, Executor& executor, const TxnLimits& limits,
        TimestampSource timestamps = {}, TimestampedWrites* timestamped_writes = nullptr,
        codec::ApiVersion api = codec::ApiVersion::kV1);

  // Applies the limits that can change at run time, those of type Live.
  void SetLimits(const TxnLimits& limits);

  const TxnValidator& validator() const { return request_validator; }
  const txn::ConcurrencyManager& concurrency() const { return concurrency_manager; }
  txn::ConcurrencyManager& concurrency() { return concurrency_manager; }
};

}  // namespace rutile::kv
