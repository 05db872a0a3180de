#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/small_vector.h"
#include "env/env.h"
#include "wal/format/segment_files.h"
#include "wal/recovery/recovery.h"
#include "wal/region_index.h"
#include "wal/wal.h"

namespace rutile::wal {

// An item to be written, with its entries. The caller of Append() owns the entries. The pointer may
// be null if the item has none.
struct PlannedItem {
  Item item = {};
  const Entries* entries = nullptr;
};

// The implementation of Wal. It appends batches to the active segment and keeps an in-memory
// LogIndex that maps each region's live entries to their positions on disk. The methods are in
// wal.cc (opening), write.cc, read.cc and purge.cc.
//
// Only the log executor modifies the log. `mutex_` guards the state that readers on other threads
// use, and is not held during I/O.
class WalImpl final : public Wal {
 public:
  WalImpl(FileSystem& files, const Options& options, Recovered recovered);
  // Cleans up the directory after recovery and opens a segment for writing. Nothing may be written
  // over a dropped tail, because the dropped batches could become valid again. So this starts a new
  // segment unless the newest one has never been written to.
  Status Start(const std::vector<std::string>& leftovers, const std::vector<std::string>& spares);
  std::map<RegionId, RegionLog> DescribeRegions() const;

  Status Write(const std::vector<RegionWrite>& batch) override;
  Status Sync() override;
  Result<LogSlice> Read(RegionId region, Index prev, Index to, std::size_t max_bytes) override;
  Status Purge() override;
  bool NeedsPurge() const override { return needs_purge_; }
  Status Prefill() override;
  std::map<RegionId, Index> PinningRegions() const override;
  std::map<RegionId, Index> OversizedRegions() const override;
  std::uint64_t PinnedSegmentCount(RegionId region) const override;
  Stats stats() const override;

 private:
  // The entries [first, last] that a read needs from one extent.
  struct ReadRange {
    Extent extent;
    std::shared_ptr<Segment> segment;
    Index first;
    Index last;
  };
  // Entries that an earlier write in the same batch appends after `prev`.
  struct PlannedAppend {
    LogId prev;
    EntryRuns runs;
  };
  // The state of a region after the writes of the current batch that have been planned so far.
  struct PlannedRegion {
    bool exists = false;
    bool replaced = false;  // The index's entries for the region no longer apply.
    PeerId peer = {};
    LogId base = {};
    LogId last = {};
    SmallVector<PlannedAppend, 1> appended = {};  // Oldest first.
  };
  // The offset of an encoded batch in batch_, and the offset of its payload blocks within the
  // batch.
  struct BatchLayout {
    std::size_t begin = 0;
    std::size_t blocks = 0;
  };
  // Live data that Purge() must copy to the active segment.
  struct RewriteTask {
    RegionId region;
    std::optional<Extent> extent;  // If unset, the task copies the region's state.
  };

  // These are defined in write.cc.
  //
  // Returns one item for each write, or an error if one does not follow from its region's log.
  Result<std::vector<PlannedItem>> PlanBatch(const std::vector<RegionWrite>& batch) const;
  // Validates `write` against the region's planned state, updates that and returns the item.
  Result<Item> PlanWrite(const RegionWrite& write, PlannedRegion& region) const REQUIRES(mutex_);
  std::optional<Term> TermAt(RegionId id, const PlannedRegion& region, Index index) const
      REQUIRES(mutex_);
  // Checks that the region's planned log contains the entry `at`.
  Status CheckLogMatch(const RegionWrite& write, const PlannedRegion& region, const LogId& at) const
      REQUIRES(mutex_);
  // Writes one batch and updates the index. Rotates first unless the batch and `reserve` more bytes
  // fit in the active segment.
  Status Append(std::vector<PlannedItem> items, std::uint64_t reserve);
  BatchLayout Encode(std::vector<PlannedItem>* items);
  void AddToIndex(const std::vector<PlannedItem>& items, std::uint64_t block);
  // Syncs the active segment and starts a new one that can hold a batch of `batch_bytes`.
  Status Rotate(std::uint64_t batch_bytes);
  // Syncs the directory unless the active segment's name is already durable.
  Status SyncSegmentName();
  // Handles the result of a step that is safe to repeat. OK and retryable errors are returned
  // unchanged. Any other error fails the log permanently.
  Status FailUnlessRetryable(Status status);
  // Fails the log permanently, even if `cause` is retryable, and returns the stored error.
  Status FailPermanently(const Status& cause);

  // These are defined in purge.cc.
  //
  // Returns the oldest segment with live data if it is worth rewriting now.
  std::optional<std::uint64_t> PickSegmentToRewrite() const REQUIRES(mutex_);
  Status RewriteOldestSegment();
  std::vector<RewriteTask> PlanRewrite();
  // Copies the data of `tasks` to the active segment, in one or more batches.
  Status ExecuteRewrite(const std::vector<RewriteTask>& tasks);
  Item MakeRewriteItem(const RewriteTask& task) const;
  Result<Entries> ReadRewriteEntries(const RewriteTask& task) const;
  Status AppendRewriteBatch(std::vector<PlannedItem> items);
  // Returns the oldest segment with live data, or the active segment if there is none.
  std::uint64_t FirstNeededSegment() const;
  // Removes all segments with numbers below `first` from the log.
  Status RetireBelow(std::uint64_t first);
  Status WriteWatermark();
  // Returns the newest of the segments that exceed the limit, or zero if there are none.
  std::uint64_t LastExcessSegment() const REQUIRES(mutex_);
  // Returns whether there are such segments, and Purge() can work on the oldest.
  bool CanPurgeExcess() const REQUIRES(mutex_);

  // These are defined in read.cc.
  Status FindReadRanges(RegionId region, Index prev, Index to, std::size_t max_bytes,
                        LogId* prev_id, std::vector<ReadRange>* ranges) const;
  Result<Entries> ReadEntriesInRange(RegionId region, const ReadRange& range) const;

  // These fields are constant after construction.
  FileSystem& files_;
  const Options options_;

  // These fields are used only on the log executor.
  SegmentFiles segment_files_;
  std::shared_ptr<Segment> active_;
  std::uint64_t end_ = 0;        // The offset of the next batch in the active segment.
  std::uint64_t synced_to_ = 0;  // The active segment is durable up to this offset.
  std::uint64_t data_end_ = 0;   // The end of the last batch that has items.
  std::uint64_t watermark_ = 0;  // The value of synced_to_ recorded in the last batch.
  std::uint64_t next_sequence_ = 1;
  std::uint64_t first_live_ = 1;  // Segments below this number are not part of the log.
  // True if the newest recovered segment has the current format and has never been written to.
  bool can_reuse_newest_ = false;
  // True once the active segment's file name is durable. No batch is written to it before that.
  bool is_name_durable_ = false;
  // True if a write failed at end_ and may have left part of a batch there.
  bool is_torn_ = false;
  bool needs_purge_ = false;
  // The buffer for the batch being written. It is reused because fresh memory causes page faults.
  std::string batch_;
  Status failure_;  // The permanent error, once the log has failed.

  // These fields are read from any thread and modified only on the log executor.
  mutable Mutex mutex_;
  LogIndex index_ GUARDED_BY(mutex_);
  std::map<std::uint64_t, std::shared_ptr<Segment>> segments_ GUARDED_BY(mutex_);
  Stats stats_ GUARDED_BY(mutex_);
};

}  // namespace rutile::wal
