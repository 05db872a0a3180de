#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/task.h"
#include "placement/placement.h"

namespace rutile::rpc {

// The etcd key where GC workers store the txn safe point as a decimal string. Older clients read it
// from there.
inline constexpr char kTxnSafePointKey[] = "/tidb/store/gcworker/saved_safe_point";

// Parses a decimal string. Returns 0 if it is not a number.
std::uint64_t ParseUintOrZero(std::string_view text);

// Returns the txn safe point, below which transactions must not read. It is at least the GC safe
// point.
std::uint64_t TxnSafePoint(const placement::State& state);

// Something that holds back the txn safe point: a GC barrier (also called a service safe point), a
// TiDB server that has published the start_ts of its oldest transaction in etcd, or a downtime.
struct Blocker {
  std::string name = {};
  placement::ServiceSafePoint point = {};
  std::string description = {};
};

// TiDB writes this etcd key on its first start, without a lease.
inline constexpr char kTidbSchemaVersionKey[] = "/tidb/ddl/global_schema_version";
// Returns whether TiDB has ever run on the cluster. Its users configure the GC life time in TiDB,
// so Rutile's own GC rounds must not advance the safe points, even while no TiDB is running.
bool IsGcManagedByTidb(const placement::State& state);

// Returns the lowest unexpired barrier below `target`, if there is one.
std::optional<Blocker> FindBarrier(
    const std::map<std::string, placement::ServiceSafePoint>& barriers, std::uint64_t target,
    std::uint64_t now_seconds);
// Returns `lowest`, unless a long downtime of a single node holds `target` back further.
std::optional<Blocker> OrDowntime(std::optional<Blocker> lowest, const placement::State& state,
                                  std::uint64_t target);
// Returns `lowest`, unless the operator's minimum retention holds `target` back further.
std::optional<Blocker> OrRetention(std::optional<Blocker> lowest, const placement::State& state,
                                   std::uint64_t target, std::uint64_t now_seconds);
// Returns the lowest barrier, TiDB min start_ts, downtime or retention below `target`, if there is
// one.
std::optional<Blocker> FindBlocker(const placement::State& state, std::uint64_t target,
                                   std::uint64_t now_seconds);

// Rejects a safe point more than a minute ahead of the TSO. Safe points never decrease, so such a
// value would make the cluster reject all transactions until then.
Status CheckSafePointTarget(const placement::State& state, std::uint64_t target,
                            std::uint64_t now_seconds);

// The result of advancing the txn safe point.
struct TxnSafePointMove {
  std::uint64_t before = 0;
  std::uint64_t after = 0;  // It is below the target if `blocker` held it back.
  std::optional<Blocker> blocker = {};
};

// Advances the txn safe point to `target`, or to the lowest blocker below it. Clients then start no
// transaction below it. It never decreases, so a lower target has no effect.
//
// This uses only commands that every version of placement knows, so that older members apply them
// identically. It first sets the service safe point of "gc_worker", which makes the state machine
// reject later barriers below it. It then updates kTxnSafePointKey with a compare-and-put.
void AdvanceTxnSafePoint(placement::Placement& placement, std::uint64_t target,
                         std::uint64_t now_seconds,
                         UniqueFunction<void(Result<TxnSafePointMove>)> done);

}  // namespace rutile::rpc
