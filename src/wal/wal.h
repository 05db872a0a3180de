#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/log_slice.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::wal {

// One region's changes within a batch. They apply on top of the region's earlier writes. The log of
// an unknown region, or of a region that was known under another peer id, starts at slice.prev.
struct RegionWrite {
  RegionId region = {};
  PeerId peer = {};  // A different peer id than before starts an empty log.
  // The term and truncation epoch of the write token (raft::Mark). They are stored only so that a
  // dump shows the order of events.
  Term term = {};
  std::uint64_t epoch = 0;
  // Drops all entries and makes slice.prev the new base. The state blob is kept until `state`
  // replaces it, because a vote must outlive the log.
  bool reset = false;
  // Drops the entries after slice.prev. This is implied if `slice` has entries.
  bool truncate = false;
  // Removes the region from this node's log. No other change may be set.
  bool clean = false;
  // The entries to append after slice.prev.
  LogSlice slice = {};
  // Replaces the region's state blob, which is the replica's hard state as encoded by its owner.
  std::optional<std::string> state = {};
  // Compacts the log up to this entry, which becomes the new base. It must not be after the last
  // entry. It has no effect at or below the current base.
  std::optional<LogId> compact = {};
};

// The entries from `start` up to the next run, or to the end of the log, have term `term`.
struct TermRun {
  Index start = {};
  Term term = {};
};

// The first and last of a region's entries that were durable but fail their checksum. Their
// payloads are lost, but their ids and the rest of the region's log are known.
struct LostEntries {
  LogId first = {};
  LogId last = {};
  // The file and offset of the block that held the first lost entry.
  std::string path = {};
  std::uint64_t offset = 0;
};

// One region's log as found by recovery. It contains the entries (base, last].
struct RegionLog {
  PeerId peer = {};
  LogId base = {};
  LogId last = {};
  std::vector<TermRun> runs = {};  // The terms of the entries (base, last].
  std::string state = {};
  // Lost entries that are still part of the log. The region's owner must truncate or compact them
  // before it continues. Until then, reading or rewriting them fails with kCorruption.
  std::optional<LostEntries> lost = {};
};

struct Options {
  std::string directory = "wal";
  // The size of a segment file. Files are zero-filled once and then recycled, because syncing an
  // overwrite is about twice as fast as syncing a growing file.
  std::uint64_t segment_bytes = std::uint64_t{64} << 20;
  // The number of recycled files to keep for reuse.
  int spare_segments = 2;
  // When the segments take more space than this many of the usual size, regions that pin the oldest
  // are rewritten by Purge() or reported by PinningRegions().
  int max_segments = 16;
  // The limit on the memory of the index, which grows with each write until it is compacted. See
  // PinningRegions().
  std::uint64_t max_index_bytes = std::uint64_t{256} << 20;
  // The limit on the entries of one region, as stored. See OversizedRegions().
  std::uint64_t max_region_bytes = std::uint64_t{256} << 20;
  // The limit on the total entry payload of one batch. Exceeding it stops the node, so it is far
  // above all the writes that a replica admits at once, and holds a copy of a whole log.
  std::size_t max_record_bytes = std::size_t{1} << 30;
  // A region's entries in one batch are compressed if they total at least this many bytes. Zero
  // disables compression.
  std::size_t compress_from_bytes = 4096;
};

// Returns whether a WAL call failed only for lack of disk space, file descriptors or memory. Such a
// call left the log unchanged and should be retried later. Any other error is permanent. Callers
// must use only this function to tell the two apart. A permanently failed log never returns a
// retryable error.
inline bool IsRetryableError(const Status& status) {
  return status.code() == Code::kResourceExhausted;
}

// Counters since the log was opened, and the current numbers of files.
struct Stats {
  std::uint64_t syncs = 0;
  std::uint64_t batches = 0;
  std::uint64_t records = 0;
  std::uint64_t payload_bytes = 0;  // Entry payloads before compression.
  std::uint64_t written_bytes = 0;  // Bytes written to files, including padding.
  std::uint64_t segments = 0;
  std::uint64_t spare_segments = 0;
  std::uint64_t segment_bytes = 0;  // The size of the segments, without the spare ones.
  std::uint64_t index_bytes = 0;
};

// The write-ahead log that stores the Raft logs of many regions. It is one append-only stream of
// checksummed batches in recycled, zero-filled segment files. docs/internals/formats/wal.md
// describes the format, and docs/internals/wal-recovery.md the recovery rules.
//
// After a write or sync fails with an error that is not retryable (see IsRetryableError), every
// later write, sync or purge fails with the same status. The caller must stop the node and must not
// retry, because a second fsync can report success for pages that the first one lost.
//
// All calls block. Write, Sync, Purge and Prefill must run on one executor, the log executor. Read
// is safe from any thread, concurrently with them.
class Wal {
 public:
  struct Opened {
    std::unique_ptr<Wal> wal;
    std::map<RegionId, RegionLog> regions;
    std::uint64_t dropped_tail_bytes = 0;  // Unacknowledged bytes that a crash tore.
  };

  // Recovers the log in `options.directory`, and creates the directory if necessary. Only a tail
  // that was never acknowledged may be dropped. Earlier damage returns kCorruption with the file
  // and offset. The exception is damage that affects only the payloads of known entries, which is
  // reported in RegionLog::lost.
  static Result<Opened> Open(FileSystem& files, const Options& options);

  virtual ~Wal() = default;

  // Appends one atomic batch: a crash keeps all of it or none. It is not durable until Sync().
  //
  // Two kinds of errors leave the log unchanged and usable:
  // - kInvalidArgument: a write does not follow from earlier writes, or the batch is too large.
  // - Retryable errors: usually the active segment is full and there is no space for the next one.
  //   Purge() may free some.
  virtual Status Write(const std::vector<RegionWrite>& batch) = 0;
  // Makes all earlier writes durable with one fdatasync. Any error is permanent.
  virtual Status Sync() = 0;

  // Reads the entries (prev, to], as many as fit in `max_bytes` but at least one. The returned ids
  // are those on disk, and the caller must compare them with what it expects. Returns kNotFound if
  // the entries are compacted or past the end of the log.
  virtual Result<LogSlice> Read(RegionId region, Index prev, Index to, std::size_t max_bytes) = 0;

  // Recycles segments that no region needs, and rewrites the remaining live data that pins an old
  // segment. Call it periodically on the log executor. Retryable errors mean the same as for
  // Write().
  virtual Status Purge() = 0;
  // Returns true if Purge() should not wait for its period: the last call left work, because each
  // does a bounded amount, or the log is over its limit and can shrink.
  virtual bool NeedsPurge() const = 0;
  // Zero-fills a little more of the next segment, if that is due. It takes a few milliseconds at
  // most and is meant to run right after a batch is acknowledged. A retryable error means that
  // there is no space for the next segment. Writes can continue until the active segment is full,
  // so the caller should start rejecting requests that grow the log.
  virtual Status Prefill() = 0;
  // If the log exceeds max_segments or max_index_bytes, returns the regions whose compaction ends
  // that, each with the index up to which it should be compacted. Safe from any thread.
  virtual std::map<RegionId, Index> PinningRegions() const = 0;

  // Does the same for the regions that exceed max_region_bytes.
  virtual std::map<RegionId, Index> OversizedRegions() const = 0;

  // Returns the number of segments from the oldest one with live data of `region` to the newest.
  // None of them can be purged until that data is compacted or rewritten. Returns zero for an
  // unknown region. Safe from any thread.
  virtual std::uint64_t PinnedSegmentCount(RegionId region) const = 0;

  // Safe from any thread.
  virtual Stats stats() const = 0;
};

// Implements group commit for the writes of many replicas. Writes that arrive during one sync form
// the next batch and share one fdatasync. There is no fixed batching delay.
//
// On a retryable error (see IsRetryableError), writes wait and are retried until they succeed.
// Compactions overtake the waiting writes, because they free space. Any other error is permanent:
// OnFailure runs, and no further write is made or completed.
//
// Tasks on the executor may outlive the writer and the Wal. The destructor waits for the one that
// is running, so the writer's own callbacks must not destroy it.
//
// All methods are safe from any thread. Writes of one region reach the disk in submission order.
class LogWriter {
 public:
  struct Options {
    // A single larger write is a batch by itself.
    std::size_t max_batch_bytes = std::size_t{1} << 20;
    Duration purge_interval = Seconds(5);  // The delay between a batch and the next Purge().
  };
  // Called once, on the log executor, when the log fails permanently. The node must then stop.
  using OnFailure = UniqueFunction<void(const Status&)>;
  // Describes a completed batch, for metrics. The durations come from the writer's clock.
  struct BatchReport {
    std::size_t bytes = 0;
    std::size_t writes = 0;
    std::size_t regions = 0;    // The number of distinct regions in the batch.
    Duration sync_time = {};    // The time to write and sync the batch.
    Duration oldest_wait = {};  // How long the oldest write was queued.
  };
  using OnBatch = UniqueFunction<void(const BatchReport&)>;

  LogWriter(Wal& wal, Executor& log_executor, const Clock& clock, const Options& options,
            OnFailure on_failure, OnBatch on_batch = nullptr);
  ~LogWriter();
  LogWriter(const LogWriter&) = delete;
  LogWriter& operator=(const LogWriter&) = delete;

  // Queues a write. `done` runs on the log executor after the sync that covers the write, in
  // submission order. It should only post a task.
  void Submit(RegionWrite write, Task done);
  // Returns the approximate size of the writes that are submitted but not yet durable.
  std::size_t pending_bytes() const;
  // Returns how long the oldest write that is not yet durable has waited, or zero if there is none.
  Duration LongestWait() const;
  // Returns the error that prevents the next segment from being prepared, or OK. Writes continue
  // until the active segment is full, so callers should reject requests that grow the log. The
  // status returns to OK when resources are available again, even if nothing is being written.
  Status space() const;

 private:
  class Queue;  // Shared with tasks on the log executor, which may outlive the writer.
  std::shared_ptr<Queue> queue_;
};

}  // namespace rutile::wal
