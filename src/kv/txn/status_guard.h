#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/task.h"
#include "mvcc/reader.h"

// Keeps a client that misjudges a transaction from undoing its commit.
//
// TiKV removes any lock that a client tells it to. But an async commit is committed while its keys
// are still locked, and so is a secondary key once its primary is. Before a command removes such a
// lock, the store therefore determines the transaction's status itself.
namespace rutile::kv {

// A request for the status of a transaction, whose keys may be on any store.
struct TxnStatusQuery {
  // Each level does what those before it do.
  enum class Level : std::uint8_t {
    kRead,    // Reads the records of the primary key, and changes nothing.
    kDecide,  // Decides an async commit from its secondary locks, regardless of its TTL.
    kAbort,   // Rolls the transaction back unless it is committed.
  };
  mvcc::Timestamp start_ts = {};
  std::string primary = {};
  Level level = Level::kRead;
};

// The commit_ts of a transaction, zero if it is rolled back, or nullopt if it is undecided.
using KnownTxnStatus = std::optional<mvcc::Timestamp>;
// Answers a query, or fails if a region is unreachable. Any thread may call it. `done` runs on a
// thread that may read the engine.
using TxnStatusSource =
    std::function<void(TxnStatusQuery query, UniqueFunction<void(Result<KnownTxnStatus>)> done)>;

// Selects the prewritten locks that a command may remove only once their status is known.
struct StatusGuard {
  bool covers_async_commit = false;
  // This covers a lock unless the command includes its primary key, and so decides both atomically.
  bool covers_secondaries = false;
  // If it is not zero, only locks whose TTL has expired at this time are covered.
  mvcc::Timestamp expired_at = {};
  TxnStatusQuery::Level level = TxnStatusQuery::Level::kRead;
};

// Returns the query that must be answered before the transaction's locks on `keys` are removed, or
// nullopt if `guard` covers none of them.
Result<std::optional<TxnStatusQuery>> RequiredStatusQuery(mvcc::Reader& reader,
                                                          const std::vector<std::string>& keys,
                                                          mvcc::Timestamp start_ts,
                                                          const StatusGuard& guard);

}  // namespace rutile::kv
