#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "client/txn/txn_core.h"
#include "sim/checkers/snapshot_isolation.h"
#include "sim/cluster/client_network.h"

namespace rutile::sim {

struct PipelinedTransaction {
  client::Timestamp start = {};
  std::map<std::string, std::string> puts = {};  // The first key is the primary.
  std::uint64_t heartbeats = 0;                  // How many precede the commit.
};

// Commits a transaction as TiDB's pipelined DML does, which the client library cannot do. It
// flushes the primary key and then the others. While the locks last, each heartbeat raises the
// primary's min_commit_ts and broadcasts it to all nodes, so that resolved timestamps can pass the
// locks.
//
// It gives up at the first error, and leaves its locks for others to resolve. `done` receives the
// outcome, and the commit_ts if it is kCommitted. REQUIRES: there is at least one put.
void RunPipelinedCommit(std::shared_ptr<client::TxnCore> core, ClientNetwork& network,
                        PipelinedTransaction transaction,
                        std::function<void(TransactionRecord::TxnOutcome, client::Timestamp)> done);

}  // namespace rutile::sim
