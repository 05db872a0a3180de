#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"
#include "sim/checkers/snapshot_isolation.h"

namespace rutile::sim {

// The prefix of all keys that the transaction workload uses.
inline constexpr std::string_view kTransactionPrefix = "txn-";

// Collects every MVCC record that transactions have ever written on any node. GC removes old
// versions during a run, but the snapshot isolation checker needs the whole history.
//
// Applied entries are never undone and all replicas apply the same entries, so a write on any one
// node is final. Not thread-safe.
class TransactionRecords {
 public:
  // A range of engine keys, and a snapshot of an engine that holds it.
  struct RangeSnapshot {
    const engine::Snapshot* snapshot = nullptr;
    engine::Bounds bounds = {};
  };

  // Records a batch that any node writes to its engine.
  void OnWrite(const engine::WriteBatch& batch);

  // Returns all recorded versions, plus the locks that remain in `ranges`. Together the ranges must
  // cover all keys, and each must come from a replica that has applied everything. Returns
  // kCorruption if a record cannot be decoded.
  Result<StoredTransactions> Read(const std::vector<RangeSnapshot>& ranges) const;

 private:
  Result<StoredTransactions::Version> VersionOf(const std::string& key, std::uint64_t commit,
                                                const mvcc::Write& write) const;

  std::map<std::string, std::string> writes_;  // The write CF records, by engine key.
  std::map<std::string, std::string> values_;  // The default CF values, by engine key.
};

// Returns one line for each version in `stored` that GC must keep but that is missing from `range`.
// GC must keep every version above the safe point, and the newest one at or below it unless that is
// a delete.
Result<std::vector<std::string>> FindMissing(const StoredTransactions& stored,
                                             const TransactionRecords::RangeSnapshot& range,
                                             std::uint64_t safe_point);

}  // namespace rutile::sim
