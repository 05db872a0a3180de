#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "transfer/copy/raw_side.h"
#include "transfer/copy/txn_side.h"
#include "transfer/restore/row_source.h"
#include "transfer/restore/sst_target.h"

namespace rutile::backup {

// The cluster that a restore writes to. Access control and size limits apply as for any client.
// Blocking and thread-safe.
class RestoreTarget {
 public:
  RestoreTarget(const std::shared_ptr<job::Cluster>& cluster, const job::WorkOptions& work,
                bool ingests = true);

  copy::ClusterSide& side(bool is_raw) {
    return is_raw ? static_cast<copy::ClusterSide&>(raw_) : transactional_;
  }
  // Creates a keyspace with the same configuration and state, and returns its id.
  Result<std::uint32_t> CreateKeyspace(const BackupKeyspace& keyspace);
  Status ChangeKeyspaceState(std::uint32_t id, const std::string& from, const std::string& to);
  // Splits regions at `keys` and scatters them, on a best-effort basis.
  void SplitAt(const std::vector<std::string>& keys);
  // Returns the time by which the cluster expires raw keys, in Unix seconds.
  Result<std::uint64_t> ExpiryClock();

  // Returns whether the cluster has no key at all.
  Result<bool> IsEmpty();
  // Deletes the keys in `range` one by one, and returns their number. Unlike a range deletion, that
  // keeps their earlier versions. `check` is called before each request.
  Result<std::uint64_t> DeleteKeys(const BackupRange& range, bool is_dry_run,
                                   const std::function<Status()>& check);

  // Writes some of the sorted `rows` of `part`, from the start, and returns their number.
  Result<std::size_t> WriteSome(const RowSource::Part& part, std::span<const Row> rows);

  // The rows that the cluster lacks although they have not expired, and those with another value.
  struct Differences {
    std::vector<Row> missing = {};
    std::vector<Row> changed = {};
  };
  Result<Differences> Compare(bool is_raw, std::span<const Row> rows);

 private:
  job::Cluster& cluster_;
  copy::RawSide raw_;
  copy::TxnSide transactional_;
  SstTarget ssts_;
  const bool ingests_;
};

}  // namespace rutile::backup
