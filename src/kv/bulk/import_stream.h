#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "admission/background_pacer.h"
#include "base/idle_memory.h"
#include "base/quota.h"
#include "base/status.h"
#include "base/task.h"
#include "env/env.h"
#include "kv/ingest/import_sst_writer.h"
#include "mvcc/types.h"

namespace rutile::kv {

// A list of pairs in memory (see pairs::Append), and its share of the memory quota.
struct ImportBatch {
  std::shared_ptr<MemoryQuota> quota = {};
  ElasticCharge charge = {};
  ImportKind kind = ImportKind::kTransactional;
  std::string list = {};
};

// Receives the pairs of one import as they arrive from a client.
//
// It collects them in batches. With an SST writer, each full batch goes to that writer's executor,
// so an import of any size needs little memory. An import that never fills a batch stays in memory,
// and so does every import without a writer.
//
// Not thread-safe, but it never blocks. Destroying it discards the import.
class ImportStream {
 public:
  struct Options {
    ImportKind kind = ImportKind::kTransactional;
    const Clock* ttl_clock = nullptr;  // Raw pairs need it, to compute their expiry.
    std::shared_ptr<MemoryQuota> quota = {};
    IdleMemory* idle_memory = nullptr;  // If it is set, batches borrow what `quota` lacks.
    std::size_t batch_bytes = 0;
    // False if batches in memory are of no use, because this store does not lead the region.
    bool keeps_batches = true;
    std::unique_ptr<ImportSstWriter> writer = {};
    Executor* executor = nullptr;                 // Runs the calls of `writer`.
    admission::BackgroundPacer* pacer = nullptr;  // It paces those calls.
    // Runs on that executor when is_backlogged() may have become false. It may be null.
    std::function<void()> on_progress = {};
  };

  explicit ImportStream(Options options);
  ~ImportStream();
  ImportStream(const ImportStream&) = delete;
  ImportStream& operator=(const ImportStream&) = delete;

  // Adds a put, or a deletion if there is no value. Returns kResourceExhausted while the memory
  // quota is used up. Errors of the SST writer are reported only by FinishSsts().
  Status Add(std::string_view key, std::optional<std::string_view> value, mvcc::Timestamp commit);
  // Like Add(), for an import of raw pairs. A TTL of zero means that the pair does not expire.
  //
  // Each store would compute another expiry, so a TTL keeps the whole import in memory, and the
  // leader's copy is applied. That fails with kInvalidArgument once has_ssts().
  Status AddRaw(std::string_view key, std::optional<std::string_view> value,
                std::uint64_t ttl_seconds);
  // Returns whether the caller should stop adding pairs until the SST writer has caught up.
  bool is_backlogged() const;

  // Returns whether the import has gone to the SST writer. The stream ends with FinishSsts() if so,
  // and otherwise with TakeBatches().
  bool has_ssts() const { return has_ssts_; }
  // `done` runs on the writer's executor.
  void FinishSsts(UniqueFunction<void(Result<StagedSsts>)> done);
  // Returns nullopt if the batches were not to be kept.
  std::optional<std::deque<ImportBatch>> TakeBatches();

 private:
  // The state that the tasks on the writer's executor share with the stream.
  struct Output {
    std::unique_ptr<ImportSstWriter> writer = {};
    std::function<void()> on_progress = {};
    std::atomic<int> queued_batches = 0;
  };

  Status AddPair(const pairs::Pair& pair);
  // Passes the only batch to the SST writer.
  void WriteBatch();

  const ImportKind kind_;
  const Clock* const ttl_clock_;
  const std::shared_ptr<MemoryQuota> quota_;
  IdleMemory* const idle_memory_;
  const std::size_t batch_bytes_;
  const bool keeps_batches_;
  Executor* const executor_;
  admission::BackgroundPacer* const pacer_;
  std::shared_ptr<Output> output_;  // Null without a writer, and after FinishSsts().
  std::deque<ImportBatch> batches_;
  bool has_ssts_ = false;
  QuotaCharge writer_charge_;        // Covers the memory of the SST writer.
  std::size_t uncharged_pairs_ = 0;  // The pairs that `writer_charge_` does not cover yet.
};

}  // namespace rutile::kv
