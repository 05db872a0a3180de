#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "client/txn_client.h"
#include "transfer/copy/cluster_side.h"

namespace rutile::copy {

// The transactional keys of a cluster. Reads resolve the locks that they encounter, and each
// Write() is one transaction. Thread-safe, except for ReadAt() and WriteAsReplica().
class TxnSide final : public ClusterSide {
 public:
  explicit TxnSide(Connection connection)
      : ClusterSide(std::move(connection), codec::KeyMode::kTransactional) {}

  // Makes all later reads use `timestamp`, which the caller must protect from GC. Until then, each
  // read takes a new timestamp.
  void ReadAt(std::uint64_t timestamp) { timestamp_ = timestamp; }
  // Marks all later writes as replicated in their txn_source.
  void WriteAsReplica() { is_replica_ = true; }

  Result<Values> Get(std::vector<std::string> keys) override;
  Status Apply(const Changes& changes) override;
  // The coprocessor can leave out the keyspace prefix.
  std::string ChecksumPrefix() const override { return {}; }

 private:
  using Locks = std::vector<kvrpcpb::LockInfo>;
  // One attempt of a read, with its timestamp and context. It returns the locks that blocked it.
  using ReadAttempt = std::function<Result<Locks>(std::uint64_t, const kvrpcpb::Context&)>;

  Result<std::uint64_t> ReadTimestamp() {
    return timestamp_ != 0 ? timestamp_ : cluster().GetTimestamp();
  }

  Result<KvPairs> ScanRegion(const KeyRange& range, std::uint32_t limit, bool keys_only,
                             RegionPart* part) override;
  Result<Checksum> ChecksumRegion(const KeyRange& range, RegionPart* part) override;
  // Repeats `attempt` until no lock blocks it.
  Status ReadPastLocks(const ReadAttempt& attempt);

  std::uint64_t timestamp_ = 0;
  bool is_replica_ = false;
};

}  // namespace rutile::copy
