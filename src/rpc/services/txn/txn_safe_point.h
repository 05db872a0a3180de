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

// Where collectors of garbage keep, as decimal text among the values, the point below which
// transactions must not read any more. Clients of some age look there.
inline constexpr char kTxnSafePointKey[] = "/tidb/store/gcworker/saved_safe_point";

// Of decimal text, as values have it; 0 for what is no number.
std::uint64_t NumberOf(std::string_view text);

// The point below which transactions must not read: no less than what may be collected.
std::uint64_t TxnSafePoint(const placement::State& state);

// Who needs versions that could be removed otherwise: a service, or with another name a barrier;
// or a server of TiDB, which leaves the start of its oldest transaction among the values.
struct Blocker {
  std::string name = {};
  placement::ServiceSafePoint point = {};
  std::string description = {};
};
// Whether a TiDB has ever run on the cluster. Its users tell it how long versions live, so the
// cluster's own rounds must not decide that, also while no TiDB runs.
bool IsCollectedByTidb(const placement::State& state);

// Returns the lowest unexpired barrier below `target`, if there is one.
std::optional<Blocker> FindBarrier(
    const std::map<std::string, placement::ServiceSafePoint>& barriers, std::uint64_t target,
    std::uint64_t now_seconds);
// Who needs the oldest of what lies below `target`, if anybody does.
std::optional<Blocker> FindBlocker(const placement::State& state, std::uint64_t target,
                                   std::uint64_t now_seconds);

// Rejects a safe point more than a minute ahead of the timestamp oracle. Safe points never
// decrease, so such a value would make the cluster refuse all transactions until then.
Status CheckSafePointTarget(const placement::State& state, std::uint64_t target,
                            std::uint64_t now_seconds);

// What came of raising the transactions' safe point.
struct TxnSafePointMove {
  std::uint64_t before = 0;
  std::uint64_t after = 0;  // Up to the target, or to whom it would have passed.
  std::optional<Blocker> blocker = {};
};

// Raises the transactions' safe point to `target`, as far as nobody needs what lies below: clients
// see it from then on, and begin nothing below it. It never goes back: for a target below it stays.
//
// Made of commands that placement has had from its beginning, so that members of an earlier version
// apply the same. First the collector's own point is set as a service's: whoever comes later with a
// need below it is refused by that command itself. Then the value is, if it still is what it was.
void AdvanceTxnSafePoint(placement::Placement& placement, std::uint64_t target,
                         std::uint64_t now_seconds,
                         UniqueFunction<void(Result<TxnSafePointMove>)> done);

}  // namespace rutile::rpc
