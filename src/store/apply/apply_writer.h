#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "store/apply/admin_applier.h"
#include "store/apply/apply_deps.h"
#include "store/apply/blocking_step.h"
#include "store/apply/region_metadata_cache.h"
#include "store/apply/state_machine.h"

namespace rutile::store {

// Collects the changes of a region's entries, writes them to the engine, and owns the region's
// applied position.
//
// Every engine write carries the position of the last complete entry in it, so no entry is applied
// twice after a crash between two writes. The changes of the current entry, which is the one after
// reached(), are held back until Advance().
//
// Not thread-safe unless stated otherwise: owned by ApplyQueue and used on the apply executor.
class ApplyWriter final : public ApplyBatch {
 public:
  // `applied` is the position that the engine holds, and `admin` has the region's descriptor. The
  // references must outlive the writer.
  ApplyWriter(const ApplyDeps& deps, const AdminApplier& admin, LogId applied)
      : deps_(deps), admin_(admin), applied_(applied), reached_(applied) {}

  engine::WriteBatch& changes() override { return changes_; }
  Result<std::optional<std::string>> Get(engine::ColumnFamily family,
                                         std::string_view key) override;
  Status ContinueDespite(Status error, const std::optional<DataRange>& unknown) override;
  void Defer(BlockingStep step) override { steps_.push_back(std::move(step)); }
  Status DeleteRange(engine::ColumnFamily family, std::string begin, std::string end) override;
  void RecordMetadataChange() override { changes_metadata_ = true; }

  const ApplyDeps& deps() const { return deps_; }
  LogId applied() const { return applied_; }  // Returns the position that the engine holds.
  LogId reached() const { return reached_; }  // Returns the last complete entry.
  bool changes_metadata() const { return changes_metadata_; }

  // If the current entry deletes large or uncached ranges, turns its changes into a step, which
  // writes them with its position. Call this when the entry has added all its changes.
  Status DeferLargeDeletions();
  // These refer to the steps that the current entry has deferred.
  bool has_steps() const { return !steps_.empty(); }
  std::vector<BlockingStep> TakeSteps() { return std::exchange(steps_, {}); }

  // Marks the current entry, `id`, as complete.
  void Advance(LogId id);
  // Discards the changes and the steps of the current entry.
  void DropCurrent();
  // Frees everything that has not been written, after apply has failed.
  void DropUnwritten();
  // Adopts the position that a snapshot install has written.
  void OnSnapshotInstalled(LogId id) { applied_ = reached_ = id; }

  // Writes the changes of all complete entries, together with the applied position.
  Status Flush();
  // Returns the changes and the applied position for the caller to write, as an alternative to
  // Flush(). It must be called between two entries, and OnReleasedWritten() before the next one.
  engine::WriteBatch Release();
  void OnReleasedWritten() { applied_ = reached_; }

  // These enclose writes that change the region's metadata without passing through this writer.
  void BeginMetadataChange() { metadata_cache_.BeginChange(); }
  void EndMetadataChange();

  // Sets saw_corruption() if `status`, the result of reading stored data, is kCorruption. Returns
  // `status`.
  Status RecordCorruption(Status status);
  // Returns whether a failure is blamed on this replica's data, not on the node.
  bool saw_corruption() const { return saw_corruption_; }
  void ClearCorruption() { saw_corruption_ = false; }

  // These three may be called on any thread.
  RegionMetadataCache& metadata_cache() { return metadata_cache_; }
  std::uint64_t records_changed() const { return records_changed_.load(std::memory_order_relaxed); }
  void AddRecordsChanged(std::uint64_t count);

 private:
  // Returns whether other replicas could restore keys that this one loses.
  bool HasPeers() const;
  Status Write();
  // Counts the changed versions, and schedules a flush if the changes delete data.
  void CountRecords();
  // Removes and returns the changes of the current entry. They exist if an entry reads or defers a
  // step after it has written. A partial entry must not reach the engine, especially not with the
  // position of the previous entry.
  engine::WriteBatch TakeCurrent();

  const ApplyDeps& deps_;
  const AdminApplier& admin_;

  LogId applied_;
  LogId reached_;
  engine::WriteBatch changes_;
  std::size_t complete_ = 0;  // The number of changes that belong to complete entries.
  std::vector<BlockingStep> steps_;
  bool deletes_range_ = false;  // The current entry has called DeleteRange().
  bool changes_metadata_ = false;
  bool saw_corruption_ = false;

  RegionMetadataCache metadata_cache_;
  std::atomic<std::uint64_t> records_changed_ = 0;
};

}  // namespace rutile::store
