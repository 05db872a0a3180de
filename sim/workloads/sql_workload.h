#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "env/sim/world.h"
#include "sim/checkers/snapshot_isolation.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"
#include "sim/workloads/table_rows.h"
#include "sim/workloads/transaction_workload.h"

namespace rutile::client {
class TxnCore;
}

namespace rutile::rpc {
class CoprocessorCacheModel;
}

namespace rutile::sim {

// Simulated TiDB servers that run coprocessor queries and imports.
//
// A query reads all rows of a table, in either direction and in small pages, and then has the
// coprocessor compute their COUNT and SUM at the same timestamp. The two must agree. Rows of the
// table that TransactionWorkload writes go into a history, for FindAnomalies(). The other table is
// filled by one import after another, each of which is repeated until it succeeds. A query of it
// must return exactly the rows of the imports that had succeeded when it began.
//
// All queries share a model of TiDB's coprocessor cache, so these checks also find stale hits. Some
// queries wait before they read, which makes them meet newer data, and some follow the previous one
// at once, while its results may still be valid.
//
// Not thread-safe: it runs in the events of the simulated world.
class SqlWorkload {
 public:
  struct Counts {
    std::uint64_t queries = 0;  // Queries that were answered and checked.
    std::uint64_t imports = 0;  // Imports that succeeded.
    std::uint64_t cache_hits = 0;
  };

  // The clients use the timing and the follower reads of `like`. `world` and `cluster` must outlive
  // the workload, which must not be destroyed before the world has stopped.
  SqlWorkload(World& world, Cluster& cluster, std::size_t clients,
              const TransactionWorkload::Options& like);

  void StartQueries();
  void StartImports();
  // Switches to timeouts that suffice for any cluster whose nodes are up.
  void RelaxTimeouts();
  // Starts no more queries and imports. Those in flight run to their end.
  void Stop() { stopped_ = true; }
  bool is_idle() const { return in_flight_ == 0; }
  const Counts& counts() const { return counts_; }
  // Returns the queries of the transactional table, as read-only transactions.
  const std::vector<TransactionRecord>& history() const { return history_; }
  const std::vector<std::string>& problems() const { return problems_; }

 private:
  struct Query;

  void Connect(Duration timeout);
  // Runs `operation` after a random pause, unless the workload has stopped by then.
  void Schedule(void (SqlWorkload::*operation)());

  void BeginQuery();
  void ReadRows(const std::shared_ptr<Query>& query);
  void ReadTotals(const std::shared_ptr<Query>& query);
  Status CheckRows(Query& query);
  void EndQuery(const Query& query, const Status& status);

  void BeginImport();
  void SendImport();
  void EndImport(const Status& status);

  World& world_;
  const std::size_t clients_;
  const TransactionWorkload::Options options_;
  SeededRandom random_;
  ClientNetwork network_;
  std::shared_ptr<client::TxnCore> core_;
  const std::shared_ptr<rpc::CoprocessorCacheModel> cache_;
  std::vector<TransactionRecord> history_;
  std::vector<std::string> problems_;
  Counts counts_;
  std::size_t in_flight_ = 0;
  bool stopped_ = false;

  TableRows imported_;   // The rows of the imports that have succeeded. Handles count from zero.
  TableRows importing_;  // The rows of the current import, which follow those.
  client::Timestamp import_commit_ = {};  // All attempts of an import use the same timestamp.
  std::uint64_t import_attempts_ = 0;
};

}  // namespace rutile::sim
