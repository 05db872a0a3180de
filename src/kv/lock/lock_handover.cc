#include "kv/lock/lock_handover.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

// This is longer than any command holds its latches on a healthy store.
constexpr Duration kPersistTimeout = Seconds(1);
// After this time, the leader transfer has either completed or failed.
constexpr Duration kTransferTimeout = Seconds(5);

}  // namespace

void PersistMemoryLocks(store::RegionAccess& store, TxnScheduler& scheduler, Executor& executor,
                        RegionId region, Task then) {
  const std::optional<store::LeaseState> lease_state = store.GetLeaseState(region);
  if (!lease_state || !lease_state->is_leader) return then();
  const Term term = lease_state->term;
  std::vector<std::string> keys = scheduler.memory_locks().Close(region, term);
  executor.PostAfter(kPersistTimeout + kTransferTimeout,
                     [&scheduler, region, term] { scheduler.memory_locks().Reopen(region, term); });
  if (keys.empty()) return then();
  RUTILE_SOMETIMES(true, "store: in-memory locks are persisted before a handover");
  scheduler.Run(
      {.region = region,
       .term = term,
       .context = {.deadline = store.clock().Now() + kPersistTimeout}},
      std::move(keys),
      [](mvcc::Reader& reader) -> Result<TxnScheduler::Plan> {
        TxnScheduler::Plan plan;
        for (const auto& [key, lock] : reader.in_memory()) {
          plan.changes.Put(engine::ColumnFamily::kLock, mvcc::LockKey(key), mvcc::EncodeLock(lock));
        }
        return plan;
      },
      [then = std::move(then)](const TxnScheduler::Completion&) mutable { then(); });
}

}  // namespace rutile::kv
