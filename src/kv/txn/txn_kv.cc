#include "kv/txn/txn_kv.h"

namespace rutile::kv {
namespace {

TxnValidator::Limits RequestLimitsOf(const TxnLimits& limits) {
  return {.max_key_bytes = limits.max_key_bytes,
          .max_value_bytes = limits.max_value_bytes,
          .max_scan_limit = limits.max_scan_limit};
}

}  // namespace

TxnKv::TxnKv(store::RegionAccess& store, Executor& executor, const TxnLimits& limits,
             TimestampSource timestamps, TimestampedWrites* timestamped_writes)
    : validator_(RequestLimitsOf(limits)),
      ts_limit_(store.clock(), executor, std::move(timestamps), limits.max_ts),
      commands_({.store = store,
                 .executor = executor,
                 .validator = validator_,
                 .concurrency = concurrency_,
                 .ts_limit = ts_limit_},
                limits.scheduler, limits.locks),
      reads_({.store = store,
              .validator = validator_,
              .concurrency = concurrency_,
              .ts_limit = ts_limit_,
              .pessimistic_locks = commands_.scheduler().memory_locks()},
             limits.inspect),
      ranges_({.store = store,
               .executor = executor,
               .validator = validator_,
               .ts_limit = ts_limit_,
               .reads = reads_,
               .scheduler = commands_.scheduler(),
               .locks = commands_.locks(),
               .timestamped_writes = timestamped_writes}) {}

void TxnKv::SetLimits(const TxnLimits& limits) { validator_.SetLimits(RequestLimitsOf(limits)); }

}  // namespace rutile::kv
