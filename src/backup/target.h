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

#include "backup/cluster.h"

namespace rutile::backup {

// A key as it is restored.
struct Row {
  std::string key = {};
  std::string_view value = {};
  std::uint64_t ttl_seconds = 0;  // Of a raw key.
  bool is_deleted = false;        // Of a transactional one.
};

// Writes into a cluster as any client does, so its rights, locks and limits hold. Blocking, and
// safe from any thread.
class Target {
 public:
  explicit Target(Cluster& cluster) : cluster_(cluster) {}

  // Makes it if there is none of that name.
  Result<std::uint32_t> IdOf(const BackupKeyspace& keyspace);
  // The first key of the range.
  Result<std::optional<std::string>> FirstKeyIn(const BackupRange& range);
  // Has regions begin at these keys, as far as that goes; the cluster spreads them.
  void SplitAt(const std::vector<std::string>& keys);
  // Writes some of the first rows, which are in order. Returns how many.
  Result<std::size_t> PutRaw(std::span<const Row> rows);
  Result<std::size_t> Commit(std::span<const Row> rows);

 private:
  std::shared_ptr<client::TxnClient> ClientOf(std::uint32_t keyspace);

  Cluster& cluster_;
  std::mutex mutex_;
  std::map<std::uint32_t, std::shared_ptr<client::TxnClient>> clients_;  // Guarded by mutex_.
};

}  // namespace rutile::backup
