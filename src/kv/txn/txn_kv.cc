#include "kv/txn/txn_kv.h"

#include <utility>

namespace rutile::kv {
namespace {

TxnValidator::Limits RequestLimitsOf(const TxnLimits& limits) {
  return {.max_key_bytes = limits.max_key_bytes,
          .max_value_bytes = limits.max_value_bytes,
          .max_scan_limit = limits.max_scan_limit};
}

}  // namespace

TxnSharedState::TxnSharedState(const Clock& time, Executor& executor, const TxnLimits& limits,
                               TimestampSource timestamps)
    : request_validator(RequestLimitsOf(limits)),
      ts_limit(time, executor, std::move(timestamps), limits.max_ts) {}

TxnKv::TxnKv(store::RegionAccess& store, Executor& executor, const TxnLimits& limits,
             TimestampSource timestamps, TimestampedWrites* timestamped_writes,
             codec::ApiVersion api)
    : TxnSharedState(store.clock(), executor, limits, std::move(timestamps)),
      TxnCommands({.store = store,
                   .executor = executor,
                   .validator = request_validator,
                   .concurrency = concurrency_manager,
                   .ts_limit = ts_limit},
                  limits.scheduler, limits.locks),
      TxnReads({.store = store,
                .validator = request_validator,
                .concurrency = concurrency_manager,
                .ts_limit = ts_limit,
                .pessimistic_locks = TxnCommands::scheduler_.memory_locks()},
               limits.inspect),
      RangeCommands({.store = store,
                     .executor = executor,
                     .validator = request_validator,
                     .ts_limit = ts_limit,
                     .reads = *this,
                     .scheduler = TxnCommands::scheduler_,
                     .locks = TxnCommands::locks_,
                     .timestamped_writes = timestamped_writes,
                     .api = api}) {}

void TxnKv::SetLimits(const TxnLimits& limits) {
  request_validator.SetLimits(RequestLimitsOf(limits));
}

}  // namespace rutile::kv
