#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "base/quota.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"
#include "kv/txn/txn_kv.h"
#include "mvcc/types.h"
#include "store/store.h"

namespace rutile::kv {

// The result of a successful Imports::Ingest().
struct Ingested {};

// Imports key-value pairs that bypass transactions: they appear as committed at a timestamp that
// the client chooses. An import neither takes nor checks locks, so it is only for ranges that are
// not being read yet.
//
// An import is staged in the memory of the region's leader until it is ingested. Ingestion writes
// it through the region's Raft log in batches, like any other write. After a failure, some batches
// may have been applied. Ingesting the same pairs again is idempotent.
//
// Thread-safe. Create it with std::make_shared.
class Imports : public std::enable_shared_from_this<Imports> {
 public:
  struct Options {
    std::size_t max_bytes = std::size_t{1} << 30;      // The limit for all staged imports together.
    std::size_t batch_bytes = std::size_t{256} << 10;  // The target size of one Raft command.
    Duration ttl = Seconds(300);  // How long a staged import waits to be ingested.
  };

  // The pairs of one import, held in memory and charged to the quota. Not thread-safe.
  class StagedImport {
   public:
    // Adds a put, or a deletion if there is no value. Returns kResourceExhausted while the quota
    // for staged imports is used up.
    Status Add(std::string_view key, std::optional<std::string_view> value, mvcc::Timestamp commit);

   private:
    friend class Imports;
    StagedImport(std::shared_ptr<MemoryQuota> quota, std::size_t batch_bytes)
        : quota_(std::move(quota)), batch_bytes_(batch_bytes) {}

    std::shared_ptr<MemoryQuota> quota_;
    std::size_t batch_bytes_;
    QuotaCharge charge_;
    std::deque<std::string> batches_;  // Encoded pairs, one element per Raft command.
    std::uint64_t timer_ = 0;          // Identifies the only timer that may expire this import.
  };

  // The store and the executor outlive the object.
  Imports(store::Store& store, Executor& executor, const Options& options)
      : store_(store),
        executor_(executor),
        options_(options),
        quota_(std::make_shared<MemoryQuota>(options.max_bytes)) {}

  // Starts an import. Returns null if this store does not lead the region, because a follower
  // receives the pairs through the Raft log.
  std::unique_ptr<StagedImport> Begin(RegionId region);
  // Holds the import for `Options::ttl` from now, replacing any other with the same id.
  void Retain(const std::string& id, std::unique_ptr<StagedImport> staged);
  // Writes the staged imports to the region, in order. It fails with kNotFound if one is not staged
  // here, and the client must then send it again. The import that is being written stays staged
  // after ServerIsBusy, and is dropped after any other outcome.
  void Ingest(const store::RequestHeader& header, std::vector<std::string> ids,
              TxnDone<Ingested> done);

  // Returns the number of bytes that staged imports are charged.
  std::size_t waiting_bytes() const { return quota_->used_bytes(); }

 private:
  struct Ingestion;

  // Removes the staged import and returns it, or null if there is none.
  std::unique_ptr<StagedImport> Extract(const std::string& id);
  void Expire(const std::string& id, std::uint64_t timer);
  void WriteNextBatch(std::unique_ptr<Ingestion> ingestion);
  void OnWritten(std::unique_ptr<Ingestion> ingestion, store::WriteOutcome outcome);

  store::Store& store_;
  Executor& executor_;
  const Options options_;
  const std::shared_ptr<MemoryQuota> quota_;
  Mutex mutex_;
  std::map<std::string, std::unique_ptr<StagedImport>> staged_ GUARDED_BY(mutex_);
  std::uint64_t last_timer_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::kv
