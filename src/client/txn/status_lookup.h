#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/time.h"
#include "client/txn/txn_core.h"
#include "client/txn_error.h"

namespace rutile::client {

// Names a transaction, and says how far LookUpTxnStatus() may go to decide it.
struct StatusLookup {
  Timestamp start_ts = {};
  std::string primary = {};
  // Decides an async commit from its secondary locks, regardless of its TTL.
  bool checks_secondaries = false;
  // Rolls back a transaction that is not committed. REQUIRES: `checks_secondaries`.
  bool aborts = false;
  // Returns whether stores accept a key. If it is null, they accept all.
  std::function<bool(std::string_view)> is_valid_key = {};
};

// Determines the status of a transaction without resolving its locks. The result is its commit_ts,
// or zero if it is rolled back. It is nullopt if the transaction is undecided, or if it cannot have
// been committed, because it names an invalid key or starts in the future. Fails if a region cannot
// be reached by the deadline, or reports any other error.
//
// It must be called on the executor, where `done` runs too.
void LookUpTxnStatus(const std::shared_ptr<TxnCore>& core, StatusLookup lookup, Instant deadline,
                     std::function<void(Result<std::optional<Timestamp>>)> done);

}  // namespace rutile::client
