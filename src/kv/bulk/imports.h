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

struct Ingested {};

// Loads of pairs that pass by transactions: they appear as committed at a timestamp that the client
// names. No lock is taken or heeded, so this is for ranges that nobody reads yet.
//
// A load waits in the memory of the region's leader until it is ingested. Then it goes through the
// region's log like any write, in parts. After a failure some parts may be there; to ingest the
// same pairs again changes nothing about those.
//
// Safe from any thread. Make it with std::make_shared.
class Imports : public std::enable_shared_from_this<Imports> {
 public:
  struct Options {
    std::size_t max_bytes = std::size_t{1} << 30;  // Of all loads that wait.
    std::size_t part_bytes = std::size_t{256} << 10;
    Duration life = Seconds(300);  // Of a load that nobody ingests.
  };

  // One that is being received. One thread at a time.
  class Load {
   public:
    // No value: the key is deleted. kResourceExhausted while too much waits.
    Status Add(std::string_view key, std::optional<std::string_view> value, mvcc::Timestamp commit);

   private:
    friend class Imports;
    Load(std::shared_ptr<MemoryQuota> quota, std::size_t part_bytes)
        : quota_(std::move(quota)), part_bytes_(part_bytes) {}

    std::shared_ptr<MemoryQuota> quota_;
    std::size_t part_bytes_;
    QuotaCharge charge_;
    std::deque<std::string> parts_;  // Encoded pairs.
    std::uint64_t timer_ = 0;        // Identifies the only timer that may expire this import.
  };

  // The references outlive it.
  Imports(store::Store& store, Executor& executor, const Options& options)
      : store_(store),
        executor_(executor),
        options_(options),
        quota_(std::make_shared<MemoryQuota>(options.max_bytes)) {}

  // Null where this store does not lead the region: it gets the pairs through the log.
  std::unique_ptr<Load> Begin(RegionId region);
  // Holds the import for `Options::life` from now, replacing any other with the same id.
  void Keep(const std::string& id, std::unique_ptr<Load> load);
  // kNotFound for a load that is not here, which the client must send again. A load stays after
  // ServerIsBusy, and goes after any other end.
  void Ingest(const store::RequestHeader& header, std::vector<std::string> ids,
              TxnDone<Ingested> done);

  std::size_t waiting_bytes() const { return quota_->used_bytes(); }

 private:
  struct Ingestion;

  std::unique_ptr<Load> Take(const std::string& id);
  void Expire(const std::string& id, std::uint64_t timer);
  void WriteNextPart(std::unique_ptr<Ingestion> ingestion);
  void OnWritten(std::unique_ptr<Ingestion> ingestion, store::WriteOutcome outcome);

  store::Store& store_;
  Executor& executor_;
  const Options options_;
  const std::shared_ptr<MemoryQuota> quota_;
  Mutex mutex_;
  std::map<std::string, std::unique_ptr<Load>> loads_ GUARDED_BY(mutex_);
  std::uint64_t last_timer_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::kv
