#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "job/cluster.h"

namespace rutile::backup {

// A pair to write, with its key already rewritten.
struct Row {
  std::string key = {};
  std::string_view value = {};
  // For raw keys only: the expiry in Unix seconds, and the time until then. Zero means no expiry.
  std::uint64_t expires_at = 0;
  std::uint64_t ttl_seconds = 0;
  bool is_deleted = false;
};

// Writes restored pairs into a cluster through the ordinary client APIs, so access control, locks
// and size limits apply as for any client. Blocking and thread-safe.
class RestoreTarget {
 public:
  explicit RestoreTarget(Cluster& cluster) : cluster_(cluster) {}

  // Returns the id of the keyspace with this name. If there is none, creates it with the same
  // configuration and state.
  Result<std::uint32_t> GetOrCreateKeyspace(const BackupKeyspace& keyspace);
  // Returns the first key that exists in `range`, if there is one.
  Result<std::optional<std::string>> FirstKeyIn(const BackupRange& range);
  // Splits regions at `keys` and scatters them, on a best-effort basis.
  void SplitAt(const std::vector<std::string>& keys);
  // These functions write one batch from the start of `rows`, as raw puts, as raw deletions or in
  // one transaction, and return the number of rows written. REQUIRES: `rows` is sorted and not
  // empty.
  Result<std::size_t> PutRaw(std::span<const Row> rows);
  Result<std::size_t> DeleteRaw(std::span<const Row> rows);
  Result<std::size_t> Commit(std::span<const Row> rows);

 private:
  std::shared_ptr<client::TxnClient> GetTxnClient(std::uint32_t keyspace);

  Cluster& cluster_;
  std::mutex mutex_;
  // By keyspace id. Guarded by mutex_.
  std::map<std::uint32_t, std::shared_ptr<client::TxnClient>> clients_;
};

}  // namespace rutile::backup
