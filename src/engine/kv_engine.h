#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/task.h"

namespace rutile::engine {

// The engine's column families (CFs). Each is a separate key space in bytewise order.
enum class ColumnFamily : std::uint8_t {
  kDefault = 0,  // Raw values, and transactional values too long to inline.
  kLock = 1,     // Transaction locks.
  kWrite = 2,    // Commit and rollback records, one for each version of a key.
  kMeta = 3,     // Applied positions, region descriptors, the node's identity, placement's state.
};
inline constexpr std::array kAllColumnFamilies = {ColumnFamily::kDefault, ColumnFamily::kLock,
                                                  ColumnFamily::kWrite, ColumnFamily::kMeta};
std::string_view ToString(ColumnFamily family);

// The length of the timestamp suffix that distinguishes the versions of one key in kWrite.
inline constexpr std::size_t kVersionBytes = 8;

// A list of changes that become visible and durable atomically. They take effect in order, so a
// later change overrides an earlier one. Not thread-safe.
class WriteBatch {
 public:
  enum class Kind : std::uint8_t { kPut, kDelete, kDeleteRange };
  struct Change {
    Kind kind = Kind::kPut;
    ColumnFamily family = ColumnFamily::kDefault;
    std::string key = {};
    std::string value = {};  // For kDeleteRange, this is the exclusive end key.
  };

  void Put(ColumnFamily family, std::string key, std::string value);
  void Delete(ColumnFamily family, std::string key);
  // Deletes [begin, end). An empty `end` means the end of the column family. Writing this costs
  // time and memory for each key, so a range of unknown size needs KvEngine::DeleteRanges().
  void DeleteRange(ColumnFamily family, std::string begin, std::string end);
  void Add(Change change);
  void Append(WriteBatch later);

  const std::vector<Change>& changes() const { return changes_; }
  bool empty() const { return changes_.empty(); }
  // Returns the total size of all keys and values.
  std::size_t size_bytes() const { return size_bytes_; }
  void Clear();

 private:
  std::vector<Change> changes_;
  std::size_t size_bytes_ = 0;
};

// A forward-only iterator over the keys of one snapshot. The views that key() and value() return
// are valid until the next move. It is not thread-safe and must not outlive its snapshot.
class Cursor {
 public:
  virtual ~Cursor() = default;
  virtual bool Valid() const = 0;
  // Moves to the first key >= `key`.
  virtual void Seek(std::string_view key) = 0;
  virtual void Next() = 0;
  virtual std::string_view key() const = 0;
  virtual std::string_view value() const = 0;
  // When Valid() is false, returns OK if the cursor reached the end, or the error if a read failed.
  virtual Status status() const = 0;
};

// A bidirectional iterator over one column family of one snapshot.
class Iterator : public Cursor {
 public:
  // Moves to the last key < `key`. With an empty `key`, moves to the last key within the bounds.
  virtual void SeekBefore(std::string_view key) = 0;
  virtual void Prev() = 0;
};

// The key range [lower, upper) that an iterator sees, and its read options. An empty `upper` means
// no upper bound.
struct Bounds {
  std::string lower = {};
  std::string upper = {};
  // The approximate number of tombstones that one move may skip, or 0 for no limit. A move that
  // would skip more fails with kDeadlineExceeded, which bounds the time that the caller blocks.
  // Engines that keep no tombstones may ignore it.
  std::uint64_t max_skipped = 0;
  // Marks a large scan whose data will not be read again soon. Such a scan does not fill the block
  // cache.
  bool is_bulk = false;
  // If it is not zero, the caller needs only the versions in kWrite with a higher timestamp, and
  // the engine may skip SSTs that have none. Other versions may be missing or appear undeleted.
  std::uint64_t newer_than = 0;
  // Reads the SSTs even if the records are in memory, in order to find damage. The records that
  // such an iterator returns may be outdated.
  bool verifies_ssts = false;
  // Lets the engine return an empty value instead of reading a blob, even for a key that is newer
  // than the snapshot. Such an iterator moves only forward.
  bool omits_blobs = false;
};

// Returns the error of a read that was not allowed to wait for the disk.
Status MissedCacheError();
// Returns whether a read has given up because of that, or because of Bounds::max_skipped. It can be
// repeated on the same snapshot by a thread that may take longer.
inline bool IsInterrupted(const Status& status) { return status.code() == Code::kDeadlineExceeded; }

class DeadSpans;
class RangeGuardSource;

// A consistent point-in-time view of the engine. It is thread-safe and must not outlive the engine.
//
// A read fails with kOutOfRange if KvEngine::DeleteRanges() or KvEngine::Ingest() has made a range
// that it reaches unreadable for this snapshot. A later snapshot can read that range. Under
// CachedReadsOnly, any read and any move of a cursor may fail with MissedCacheError().
class Snapshot {
 public:
  virtual ~Snapshot() = default;
  // Returns nullopt if the key does not exist.
  virtual Result<std::optional<std::string>> Get(ColumnFamily family,
                                                 std::string_view key) const = 0;
  virtual std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const = 0;
  // Returns a cursor over the versions of one key at a time in kWrite. After Seek(target), it
  // visits only keys that differ from `target` in the last kVersionBytes, and becomes invalid at
  // the first other key. `target` must have at least kVersionBytes bytes. Without their versions,
  // keys must not be prefixes of each other in a way that interleaves their versions.
  //
  // This is a prefix seek. Unlike an iterator, which must look for the nearest key in every SST, it
  // skips the SSTs that have no version of the key.
  virtual std::unique_ptr<Cursor> NewVersionCursor() const = 0;

  // Returns null if the engine does not remember dead spans for this snapshot.
  virtual const DeadSpans* dead_spans() const { return nullptr; }
  // Returns a view of this snapshot whose reads fill no cache, or null if it offers none. The view
  // must not outlive the snapshot. Callers outside the engine use KvEngine::GetBulkSnapshot().
  virtual std::unique_ptr<const Snapshot> NewBulkView() const { return nullptr; }
  // An iterator that begins in a cache may open the SSTs later, when some have been dropped. It
  // then takes a guard from `source`, which must outlive the snapshot. Call this before any read.
  virtual void GuardLateReads(const RangeGuardSource& /*source*/) const {}
};

class CompactionFilter;

// An external SST with records of one column family, which an engine can ingest.
struct SstFile {
  ColumnFamily family = ColumnFamily::kDefault;
  std::string path = {};  // The path is relative to the root of the node's FileSystem.
};

// The keys [begin, end) and the approximate size of an external SST.
struct SstExtent {
  std::string begin = {};
  std::string end = {};
  std::uint64_t bytes = 0;
};

// Writes an external SST. The file is unusable until Finish() succeeds, and the caller must remove
// an unfinished file. Only one thread at a time may use a writer.
class SstWriter {
 public:
  virtual ~SstWriter() = default;
  // Adds a record. Keys must be strictly increasing.
  virtual Status Put(std::string_view key, std::string_view value) = 0;
  // Completes the file and syncs it, but not its directory. Requires at least one record.
  virtual Status Finish() = 0;
};

// Builds an SST for another node's engine, and hands out its bytes as they are ready. Only one
// thread at a time may use an encoder.
class SstEncoder {
 public:
  virtual ~SstEncoder() = default;
  // Adds the record at `cursor`, and moves the cursor to the next one. Keys must be strictly
  // increasing. The encoder may reuse the compressed blocks that the cursor reads.
  virtual Status Consume(Cursor& cursor) = 0;
  // Completes the SST. Requires at least one record.
  virtual Status Finish() = 0;
  // Returns the bytes that have been produced since the last call.
  virtual std::string TakeBytes() = 0;
};

// Stores the output of an SstEncoder as an external SST. SstWriter's rules apply.
class SstReceiver {
 public:
  virtual ~SstReceiver() = default;
  virtual Status Append(std::string_view bytes) = 0;
  // Syncs the file, but not its directory. Fails if this engine cannot open it.
  virtual Status Finish() = 0;
};

// Tells the engine where its owner has divided the key space, that is, where regions begin and end.
// The boundaries apply to all column families except kMeta. Implementations must be thread-safe and
// must not call the engine.
class KeyBoundaries {
 public:
  virtual ~KeyBoundaries() = default;
  // Returns the boundaries in (first, last], in ascending order.
  virtual std::vector<std::string> Between(std::string_view first, std::string_view last) const = 0;
};

// A damaged SST, or a damaged value in a blob file. Some of the keys from `first` to `last`, both
// included, cannot be read.
struct Damage {
  // Returns the keys that are lost when the damage is dropped.
  std::vector<KeyRange> Ranges() const {
    return blocks.empty() ? std::vector<KeyRange>{{.lower = first, .upper = last + '\0'}} : blocks;
  }

  ColumnFamily family = ColumnFamily::kDefault;
  std::string first = {};
  std::string last = {};
  std::string what = {};   // Names the file and the error.
  std::uint64_t file = 0;  // Identifies the file within the engine.
  bool is_blob = false;    // Only the value of `first`, which equals `last`, is affected.
  // If the rest of the SST can be saved, these are the ranges of its bad blocks.
  std::vector<KeyRange> blocks = {};
};

// The keys [begin, end) of a column family, whose reads fail with `code` and `what`. `end` is not
// empty.
struct UnreadableRange {
  ColumnFamily family = ColumnFamily::kDefault;
  std::string begin = {};
  std::string end = {};
  std::string what = {};
  Code code = Code::kCorruption;
};

// An ordered key-value engine without a WAL of its own: the Raft log is its redo log. A crash loses
// the writes since the last flush. All column families then go back to the same point, which is
// never inside a batch.
//
// Any thread may read. For each region, only one thread at a time may write. After a failed write,
// every later write fails too, and the caller must stop the node.
class KvEngine {
 public:
  virtual ~KvEngine() = default;

  // Applies `batch` atomically. It becomes durable with the next flush.
  virtual Status Write(const WriteBatch& batch) = 0;
  // Applies `batch` atomically, like Write(), for readers and across crashes. Its range deletions
  // may have any size, and take time in proportion to the number of SSTs that they cover. Nothing
  // else may write to those ranges during the call. Blocking.
  //
  // Snapshots that are taken during the call cannot read a large range, and neither can older ones
  // if SSTs are dropped. After kCorruption, either nothing has changed, or `batch` has been applied
  // except that the damaged parts of its ranges are lost ranges.
  virtual Status DeleteRanges(const WriteBatch& batch) { return Write(batch); }
  // Works like DeleteRanges(), but succeeds despite damaged and lost keys in its ranges. Those may
  // be lost ranges afterwards.
  virtual Status DeleteAroundDamage(const WriteBatch& batch) { return DeleteRanges(batch); }
  virtual std::unique_ptr<const Snapshot> GetSnapshot() const = 0;
  // Returns a snapshot that later range deletions and ingestions leave intact, for a reader whose
  // retry is expensive. While it is open, they take time in proportion to the number of keys. Only
  // the repair of damage can make a range unreadable for it.
  virtual std::unique_ptr<const Snapshot> GetLastingSnapshot() const { return GetSnapshot(); }
  // Returns a snapshot whose reads do not fill the block cache, except in kMeta.
  virtual std::unique_ptr<const Snapshot> GetBulkSnapshot() const { return GetSnapshot(); }
  // Reads the latest value.
  virtual Result<std::optional<std::string>> Get(ColumnFamily family,
                                                 std::string_view key) const = 0;

  // Makes all writes before the call durable. Concurrent calls share flushes. Blocking and
  // expensive.
  virtual Status Flush() = 0;
  // Starts a flush without waiting for it. This helps when the disk is nearly full, because
  // deletions free space only after they are flushed. Engines that rewrite all data in a flush gain
  // nothing and ignore the call.
  virtual void StartFlush() {}
  // Sequence numbers never decrease, and consecutive writes may share one. These return the latest
  // one and the latest durable one. A Raft log entry may be compacted only if it was applied at or
  // below the durable sequence.
  virtual std::uint64_t WrittenSequence() const = 0;
  virtual std::uint64_t DurableSequence() const = 0;
  // Returns whether so much waits for compaction that bulk writers should pause, before the engine
  // slows down all writers.
  virtual bool IsCompactionBehind() const { return false; }
  // Returns how many more bytes can be written before Write() stalls, or nullopt while flushes and
  // compactions keep up. In that case the call is cheap. A batch that changes only kMeta never
  // stalls.
  virtual std::optional<std::uint64_t> WriteHeadroom() const { return std::nullopt; }

  // Creates an external SST. This engine can ingest it, and so can one that is opened later in the
  // same directory.
  virtual Result<std::unique_ptr<SstWriter>> NewSstWriter(const SstFile& sst) = 0;
  // These two create such an SST from the records of another engine of the same kind.
  virtual std::unique_ptr<SstEncoder> NewSstEncoder(ColumnFamily family) = 0;
  virtual Result<std::unique_ptr<SstReceiver>> NewSstReceiver(const SstFile& sst) = 0;
  // Adds all records of `ssts` atomically, in all column families. They bypass the memtables, where
  // bulk data would displace other writes and be written to disk more than once. They override
  // existing keys and the records of earlier files in the list. Older snapshots do not see them,
  // and may be unable to read the key range of a large SST. Nothing may write within the key range
  // of an SST during the call. The files remain unchanged. If one is missing or damaged, the call
  // changes nothing and returns kCorruption. Blocking.
  //
  // The records are durable immediately, even if a crash loses earlier writes. Flush first if that
  // order matters, or if the key ranges have unflushed writes: those would be flushed while all
  // writers wait.
  virtual Status Ingest(const std::vector<SstFile>& ssts) = 0;
  // Like Ingest(), except that older snapshots may see the records outside kMeta. The engine then
  // need not give them a sequence number, which RocksDB would later clear by rewriting the SSTs.
  virtual Status IngestWithoutIsolation(const std::vector<SstFile>& ssts) { return Ingest(ssts); }
  virtual Result<SstExtent> ExtentOf(const SstFile& sst) const = 0;

  // Sets the filter that later compactions consult; null removes it. Passes that have already begun
  // continue, at the latest until the engine is closed.
  virtual void SetCompactionFilter(std::shared_ptr<CompactionFilter> filter) = 0;
  // Makes later compactions split their output at `boundaries`, unless that would create small
  // SSTs. A whole region can then be ingested or deleted without rewriting its neighbors.
  virtual void SetBoundaries(std::shared_ptr<const KeyBoundaries> boundaries) = 0;
  // Lets the engine store large values in blob files until it is closed. Binaries below cluster
  // version 7 cannot maintain those. It does not block.
  virtual void AllowBlobFiles() {}
  // Compacts the durable data within `bounds`. The compaction filter sees all of it, possibly in
  // several passes, except data in a background compaction that began before SetCompactionFilter().
  // Blocking and expensive.
  virtual Status Compact(ColumnFamily family, const Bounds& bounds) = 0;

  // Runs one step of the scrubber, which verifies the SSTs on which a read has failed and the next
  // megabytes of the others. Returns all known damage that still exists. Blocking; only one thread
  // at a time may call it.
  virtual std::vector<Damage> FindDamage() { return {}; }
  // Removes damage that FindDamage() has returned. Its Ranges() become lost ranges. Returns
  // kUnavailable if the SST is in use, or FindDamage() now has other ranges for it. Blocking; it
  // must not run concurrently with FindDamage().
  virtual Status DropDamaged(const Damage& sst);
  // Returns the ranges whose contents are unknown. Reads in them fail with kCorruption, also after
  // a restart, until they are discarded.
  virtual std::vector<UnreadableRange> LostRanges() const { return {}; }
  // Makes `range` a lost range, and cancels a refill of it. This is durable with the next flush.
  virtual Status MarkLost(const UnreadableRange& range);
  // These restore a lost range while it is being written. `records` must put the keys before `end`
  // as they were at some moment between the two calls, and may change kMeta too. That part is then
  // no longer lost, except for older snapshots. Both return kUnavailable if the caller must begin
  // again, as after a Discard() or another BeginRefill(). FinishRefill() is blocking, and returns
  // kCorruption if a damaged SST has to be dropped first.
  virtual Status BeginRefill(ColumnFamily family, const std::string& begin, const std::string& end);
  virtual Status FinishRefill(const std::string& end, WriteBatch records);
  // Deletes [begin, end), which is then no longer lost; an empty `end` means the end of the column
  // family. Fails with kCorruption if a damaged SST has to be dropped first. It is not atomic: a
  // crash may leave the range partly deleted. Reads of it in older snapshots, even in lasting ones,
  // may fail with kOutOfRange, and must not happen if `end` is empty. Blocking.
  virtual Status Discard(ColumnFamily family, const std::string& begin, const std::string& end);
  // Deletes the SSTs that lie entirely within [begin, end) without reading them, like RocksDB's
  // DeleteFilesInRange. This is durable immediately, and older snapshots lose the data too. Older
  // values in the range may reappear, so the caller must delete the remaining keys. The engine may
  // also keep the SSTs, and delete other keys of the range that would be expensive to read.
  virtual Status DropFiles(ColumnFamily family, const std::string& begin,
                           const std::string& end) = 0;

  // Returns whether an open snapshot is older than the write with this sequence number.
  virtual bool HasSnapshotBefore(std::uint64_t sequence) const = 0;

  // Estimates the size of the data within `bounds`, on disk and in memory.
  virtual std::uint64_t ApproximateBytes(ColumnFamily family, const Bounds& bounds) const = 0;
  // Estimates the size of the largest value of kDefault within `bounds`, which need an upper one.
  // It may count deleted values and those of neighboring keys, and miss unflushed ones. Blocking.
  virtual std::uint64_t LargestValueBytes(const Bounds& bounds) const;

  // Returns named values for the metrics and the status pages.
  virtual std::vector<std::pair<std::string, std::uint64_t>> Statistics() const = 0;
};

}  // namespace rutile::engine
