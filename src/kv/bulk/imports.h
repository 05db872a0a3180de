#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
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
#include "kv/bulk/import_stream.h"
#include "kv/bulk/restoring_regions.h"
#include "kv/ingest/sst_ingester.h"
#include "store/region_access.h"

namespace rutile::kv {

class WriteFences;

// Imports sorted key-value pairs in bulk. Transactional pairs bypass transactions: they appear as
// committed at a timestamp that the client chooses. An import neither takes nor checks locks, so it
// is only for ranges that are not in use yet.
//
// The client stages an import on all replicas of a region, under an id that it chooses, and then
// asks the leader to ingest it. There are two ways to do that:
//
//   - Each store writes the pairs into SSTs, and one log entry ingests them (see SstIngester).
//   - The leader keeps the pairs in memory, and writes each batch as an ordinary entry. This is
//     done if they fit into one batch, if they are raw pairs with a TTL, or if some node cannot
//     ingest SSTs yet. Only in the last two cases can a failure leave a part of an import applied.
//
// A download is an import of finished engine records, which the store has read from a backup. If
// their meaning depends on something that the client says only when it ingests them, the store
// stages one variant for each possibility.
//
// Importing the same pairs again is idempotent.
//
// Thread-safe. Create it with std::make_shared.
class Imports : public std::enable_shared_from_this<Imports> {
 public:
  struct Options {
    std::size_t max_bytes = std::size_t{1} << 30;       // The limit for all pairs in memory.
    std::size_t max_sst_bytes = std::size_t{16} << 30;  // The limit for all pairs in SSTs.
    std::size_t batch_bytes = std::size_t{512} << 10;   // The target size of one ordinary entry.
    Duration ttl = Seconds(300);  // How long a staged import waits to be ingested.
    // If it is set, imports in memory borrow from it beyond `max_bytes`. It outlives them.
    IdleMemory* idle_memory = nullptr;
  };
  // All that is referenced outlives the object's tasks.
  struct Deps {
    store::RegionAccess& store;
    engine::KvEngine& engine;
    FileSystem& files;
    WriteHold& raw_writes;
    // Their tasks may block on the disk. The first runs ingestions. The others write SSTs, or the
    // first does that too if it is the only one.
    std::vector<Executor*> executors;
    std::function<bool()> all_nodes_ingest_ssts;  // Any thread may call it.
    std::uint64_t random = 0;                     // A number that differs in every process.
    const Clock* ttl_clock = nullptr;  // TTLs count from its wall time. The default is the store's.
    TimestampedWrites* timestamped_writes = nullptr;  // Null if no write has a timestamp.
    const WriteFences* fences = nullptr;
  };
  // Variants are numbered from 1 to kMaxVariant. Zero stands for an import without variants.
  using Variant = std::uint8_t;
  static constexpr Variant kMaxVariant = 3;
  // Names an import to ingest. The variant is ignored if the import has none.
  struct Choice {
    std::string id = {};
    Variant variant = 0;
  };
  using StatusDone = UniqueFunction<void(Status)>;

  Imports(const Options& options, Deps deps);

  // Cleans up after an earlier process. Call it once, before all other methods. It blocks.
  Status Open();

  // Returns whether the cluster version allows ingesting SSTs.
  bool can_ingest_ssts() const { return deps_.all_nodes_ingest_ssts(); }

  // Starts an import of pairs. See ImportStream for `on_progress`.
  std::unique_ptr<ImportStream> Begin(RegionId region, std::function<void()> on_progress,
                                      ImportKind kind = ImportKind::kTransactional);
  // Stages the import for `Options::ttl`, in place of any other with the same id. `done` may run
  // before the call returns.
  void Stage(const std::string& id, std::unique_ptr<ImportStream> stream, StatusDone done);
  // Stages a list of pairs (see pairs::Append) as SSTs, however short it is. `list` must stay valid
  // until `done` runs or is destroyed. Fails with kFailedPrecondition unless can_ingest_ssts(), and
  // otherwise as ImportSstWriter does.
  void StageList(const std::string& id, ImportKind kind, std::string_view list,
                 ImportSstWriter::PairCheck check, StatusDone done);

  // Returns a writer of kind kRecords, for use on any thread that may block. Fails with
  // kFailedPrecondition unless can_ingest_ssts().
  Result<std::unique_ptr<ImportSstWriter>> BeginDownload();
  // Stages the result of such a writer, like Stage().
  void StageDownload(const Choice& name, StagedSsts ssts, StatusDone done);
  RestoringRegions& restoring() { return restoring_; }

  // Applies the staged imports to the region. Those in SSTs are applied atomically, after those in
  // memory. After ServerIsBusy, the same request may be retried. After a Status, the client must
  // stage the imports again: for example, kNotFound means that some replica lacks one.
  void Ingest(const store::RequestHeader& header, std::vector<std::string> ids,
              TxnDone<Ingested> done);
  // Like Ingest(). Downloads are discarded after success and after EpochNotMatch, with all their
  // variants.
  void IngestChoices(const store::RequestHeader& header, std::vector<Choice> choices,
                     TxnDone<Ingested> done);

  // Fails like WriteFences::Check() if a fence keeps the request from importing into its region.
  Status CheckFences(const store::RequestHeader& header) const;
  // Writes MVCC records as one ordinary entry. REQUIRES: one of them is in the write CF.
  void WriteRecords(const store::RequestHeader& header, std::vector<store::Mutation> records,
                    store::WriteDone done);

  // These return the size of the pairs that wait in memory and in SSTs.
  std::size_t waiting_bytes() const { return quota_->used_bytes(); }
  std::size_t waiting_sst_bytes() const { return sst_quota_->used_bytes(); }
  // Returns the number of log entries with which this store has ingested SSTs as a leader.
  std::uint64_t sst_ingestions() const { return ingester_->completed(); }

 private:
  struct Ingestion;
  struct ListStaging;
  struct MemoryImport {
    std::deque<ImportBatch> batches = {};
    std::uint64_t timer = 0;  // Identifies the only timer that may expire this import.
  };

  Executor& executor() const { return *deps_.executors.front(); }
  // Returns a new writer, and sets `*executor` to the executor that it should run on.
  std::unique_ptr<ImportSstWriter> NewSstWriter(ImportKind kind, ImportSstWriter::PairCheck check,
                                                Executor** executor);
  // Writes the next part of a list, or finishes its SSTs.
  void StageNextPart(std::unique_ptr<ListStaging> staging);
  void RetainSsts(const std::string& id, Result<StagedSsts> ssts, StatusDone done);
  void RetainBatches(const std::string& id, std::deque<ImportBatch> batches);
  // Removes the import from memory and returns its batches, if it is there.
  std::optional<std::deque<ImportBatch>> Extract(const std::string& id);
  void Expire(const std::string& id, std::uint64_t timer);
  // Finds the ids under which the choices are staged, and arranges for their removal.
  void Resolve(const std::vector<Choice>& choices, Ingestion& ingestion);
  bool HasRawBatches(const std::string& id);
  void WriteNextBatch(std::unique_ptr<Ingestion> ingestion);
  void OnWritten(std::unique_ptr<Ingestion> ingestion, store::WriteOutcome outcome);

  const Options options_;
  const Deps deps_;
  const std::shared_ptr<MemoryQuota> quota_;
  const std::shared_ptr<MemoryQuota> sst_quota_;
  const std::shared_ptr<SstIngester> ingester_;
  RestoringRegions restoring_;
  std::atomic<std::uint64_t> next_writer_ = 0;
  Mutex mutex_;
  std::map<std::string, MemoryImport> in_memory_ GUARDED_BY(mutex_);
  std::uint64_t last_timer_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::kv
