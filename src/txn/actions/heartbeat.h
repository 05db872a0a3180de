#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

struct HeartbeatRequest {
  std::string primary = {};
  Timestamp start_ts = {};
  std::uint64_t ttl_ms = 0;
  // Only for pipelined transactions: a new lower bound on the commit_ts, which the client then
  // broadcasts to all stores.
  Timestamp min_commit_ts = {};
};

struct HeartbeatOutcome {
  Outcome outcome = {};  // Has at most one error.
  std::uint64_t ttl_ms = 0;
};

// Implements TxnHeartBeat, which keeps a long transaction alive. It raises the primary lock's TTL
// to at least `ttl_ms` and returns the resulting TTL. For a pipelined transaction it also raises
// min_commit_ts. Fails if the lock no longer exists. The general contract of Prewrite() applies.
Result<HeartbeatOutcome> Heartbeat(mvcc::Reader& reader, const HeartbeatRequest& request);

}  // namespace rutile::txn
