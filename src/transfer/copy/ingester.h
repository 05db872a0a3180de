#pragma once

#include <atomic>
#include <cstddef>
#include <vector>

#include "transfer/copy/cluster_side.h"
#include "transfer/restore/sst_target.h"

namespace rutile::copy {

// Adds new keys to a Rutile cluster as SSTs, and with ordinary writes wherever that does not work.
// Blocking and thread-safe.
class Ingester {
 public:
  // Callers should collect about this much, because each ingestion syncs every replica.
  static constexpr std::size_t kBatchBytes = std::size_t{8} << 20;

  explicit Ingester(ClusterSide& destination)
      : destination_(destination), ssts_(destination.cluster(), 2 * kBatchBytes) {}

  // REQUIRES: `pairs` is sorted.
  Status Add(std::vector<Pair> pairs);

 private:
  // Returns how many of the first rows it has ingested.
  Result<std::size_t> IngestSome(std::span<const backup::Row> rows);

  ClusterSide& destination_;
  backup::SstTarget ssts_;
  std::atomic<bool> is_denied_ = false;  // Ingesting needs the admin right.
};

}  // namespace rutile::copy
