#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "base/task.h"

namespace rutile::engine {

// The families of keys. Each is ordered by bytes on its own.
enum class Family : std::uint8_t {
  kDefault = 0,  // Raw values; long values of transactions.
  kLock = 1,
  kWrite = 2,
  kMeta = 3,  // Applied positions, region descriptors, the node's identity, placement's state.
};
inline constexpr std::array kAllFamilies = {Family::kDefault, Family::kLock, Family::kWrite,
                                            Family::kMeta};
std::string_view ToString(Family family);

// The end of a key in kWrite that tells the versions of one key apart; of a timestamp.
inline constexpr std::size_t kVersionBytes = 8;

// Changes that become visible, and durable, together. In order: a later one wins.
class WriteBatch {
 public:
  enum class Kind : std::uint8_t { kPut, kDelete, kDeleteRange };
  struct Change {
    Kind kind = Kind::kPut;
    Family family = Family::kDefault;
    std::string key = {};
    std::string value = {};  // kDeleteRange: the exclusive end.
  };

  void Put(Family family, std::string key, std::string value);
  void Delete(Family family, std::string key);
  // Deletes [begin, end). An empty `end` means the end of the family.
  void DeleteRange(Family family, std::string begin, std::string end);
  void Append(WriteBatch later);

  const std::vector<Change>& changes() const { return changes_; }
  bool empty() const { return changes_.empty(); }
  std::size_t size_bytes() const { return size_bytes_; }
  void Clear();

 private:
  std::vector<Change> changes_;
  std::size_t size_bytes_ = 0;
};

// Walks forward over keys of one snapshot. Key and value views are valid until the next move.
// Not thread-safe; must not outlive its snapshot.
class Cursor {
 public:
  virtual ~Cursor() = default;
  virtual bool Valid() const = 0;
  // To the first key >= `key`.
  virtual void Seek(std::string_view key) = 0;
  virtual void Next() = 0;
  virtual std::string_view key() const = 0;
  virtual std::string_view value() const = 0;
  // Why Valid() is false: OK at the end, an error when reading failed.
  virtual Status status() const = 0;
};

// Walks over one family of one snapshot, either way.
class Iterator : public Cursor {
 public:
  // To the last key < `key`; with an empty `key` to the last of all.
  virtual void SeekBefore(std::string_view key) = 0;
  virtual void Prev() = 0;
};

// What an iterator may see: [lower, upper); an empty upper is no bound.
struct Bounds {
  std::string lower = {};
  std::string upper = {};
  // About how many deleted keys one move may lead over; 0: any number. One that would lead over
  // more ends the walk with kDeadlineExceeded, for who cannot stay so long. Engines that do not
  // keep what is deleted need not heed it.
  std::uint64_t max_skipped = 0;
  // Much is read that nobody reads again soon: it does not take the place of what others need in
  // memory.
  bool is_bulk = false;
};

// The engine at one moment. Any thread may read; must not outlive the engine.
class Snapshot {
 public:
  virtual ~Snapshot() = default;
  // Nothing when the key is absent.
  virtual Result<std::optional<std::string>> Get(Family family, std::string_view key) const = 0;
  virtual std::unique_ptr<Iterator> NewIterator(Family family, Bounds bounds) const = 0;
  // Over the versions in kWrite of one key at a time: after Seek() it is valid on keys that differ
  // from what was sought in the last kVersionBytes only, and at its end at the first other one.
  // What is sought has no fewer bytes. An iterator would look for what is nearest in all that the
  // engine consists of; this passes by what has nothing of the key.
  virtual std::unique_ptr<Cursor> NewVersionCursor() const = 0;
};

class RecordFilter;

// A file with records of one family, from which an engine takes all of them at once.
struct Table {
  Family family = Family::kDefault;
  std::string path = {};  // As env's FileSystem has it.
};

// Writes a table. Used by one thread at a time. Without Finish() the file is of no use to anybody;
// who knows its path removes it.
class TableWriter {
 public:
  virtual ~TableWriter() = default;
  // Each key is greater than the one before.
  virtual Status Put(std::string_view key, std::string_view value) = 0;
  // After at least one record. Makes the file durable, though not its name.
  virtual Status Finish() = 0;
};

// How the owner of an engine has divided the keys of each family but kMeta. Asked on any thread,
// and must not call the engine.
class Borders {
 public:
  virtual ~Borders() = default;
  // Keys greater than `first` and up to `last` at which a part begins or ends, in order.
  virtual std::vector<std::string> Between(std::string_view first, std::string_view last) const = 0;
};

// A damaged SST. Some of the keys from `first` to `last`, both included, cannot be read.
struct Damage {
  Family family = Family::kDefault;
  std::string first = {};
  std::string last = {};
  std::string what = {};   // Names the file and the error.
  std::uint64_t file = 0;  // Identifies the SST within the engine.
};

// The keys [begin, end) of a column family, whose reads fail with `what`. `end` is not empty.
struct UnreadableRange {
  Family family = Family::kDefault;
  std::string begin = {};
  std::string end = {};
  std::string what = {};
};

// An ordered key-value engine without a log of its own: what was written since the last flush is
// lost in a crash, all families together back to one moment (never one family further than another,
// never half a batch). The Raft log is the redo log. Writes come from one thread at a time for each
// region; reads from any thread.
//
// After a failed write every further write fails: the caller must stop the node.
class KvEngine {
 public:
  virtual ~KvEngine() = default;

  virtual Status Write(const WriteBatch& batch) = 0;
  virtual std::unique_ptr<const Snapshot> GetSnapshot() const = 0;
  // Get on a snapshot of this moment, without the cost of one.
  virtual Result<std::optional<std::string>> Get(Family family, std::string_view key) const = 0;

  // Makes all that was written before the call durable. Blocking and expensive.
  virtual Status Flush() = 0;
  // Begins that and does not wait for it. For who lacks space: what deletions free, they free once
  // they are durable. Engines that rewrite everything in a flush have nothing to gain.
  virtual void StartFlush() {}
  // Every write carries a growing sequence; this is the last one given and the last one durable.
  // The log may be forgotten only for what was applied at or below the durable one.
  virtual std::uint64_t WrittenSequence() const = 0;
  virtual std::uint64_t DurableSequence() const = 0;

  // A new file, for Ingest() of this engine or of one that is opened later in its place.
  virtual Result<std::unique_ptr<TableWriter>> NewTable(const Table& table) = 0;
  // Adds all records of the tables in one step, for many that would take the place of others in
  // memory and be written more than once. The engine has no key between the first and the last of a
  // table, and nobody writes there meanwhile. The files stay as they are. Blocking.
  //
  // This is durable at once, whatever is lost of the writes before it. Who minds flushes first.
  virtual Status Ingest(const std::vector<Table>& tables) = 0;

  // Asks `filter` from now on about records that are rewritten; null: nobody. Walks that have begun
  // go on, at most until the engine is closed.
  virtual void SetFilter(std::shared_ptr<RecordFilter> filter) = 0;
  // From now on what is rewritten is kept apart at borders, as far as that makes no small files: so
  // a part that comes or goes as a whole leaves its neighbours alone.
  virtual void SetBorders(std::shared_ptr<const Borders> borders) = 0;
  // Rewrites what is durable between the keys. The filter is asked about all but what a walk of the
  // engine's own may be at since before SetFilter(); they come bit by bit. Blocking and expensive.
  virtual Status Compact(Family family, const Bounds& bounds) = 0;

  // Looks whether some more of what is on disk can be read: first where a read has failed, then the
  // next few megabytes. Returns all known damage that is still there. Blocking; one thread at a
  // time.
  virtual std::vector<Damage> FindDamage() { return {}; }
  // Removes an SST that FindDamage() has returned, without reading it. Its whole key range becomes
  // a lost range. Returns kUnavailable if the SST is in use. Blocking.
  virtual Status DropDamaged(const Damage& sst);
  // Returns the ranges whose contents are unknown. Reads in them fail with kCorruption, also after
  // a restart, until they are discarded.
  virtual std::vector<UnreadableRange> LostRanges() const { return {}; }
  // Makes `range` a lost range. This is durable with the next flush. Like DropDamaged() and
  // Discard(), it may be called only by the thread that calls FindDamage().
  virtual Status MarkLost(const UnreadableRange& range);
  // Deletes [begin, end), which is then no longer lost; an empty `end` means the end of the family.
  // Fails with kCorruption if a damaged SST has to be dropped first. It is not atomic: a crash or a
  // concurrent reader may find the range partly deleted. Older snapshots must not read the range
  // any more: see HasSnapshotBefore(). Blocking.
  virtual Status Discard(Family family, const std::string& begin, const std::string& end);
  // Only the part of that which takes no reading and writing, for who deletes the rest: older
  // versions of it may come to light.
  virtual Status DropFiles(Family /*family*/, const std::string& /*begin*/,
                           const std::string& /*end*/) {
    return {};
  }

  // Whether there is a snapshot without the write of that sequence.
  virtual bool HasSnapshotBefore(std::uint64_t /*sequence*/) const { return false; }

  // Bytes on disk or in memory between the keys, roughly.
  virtual std::uint64_t ApproximateBytes(Family family, const Bounds& bounds) const = 0;
  // Numbers for the metrics and status pages, by name.
  virtual std::vector<std::pair<std::string, std::uint64_t>> Statistics() const = 0;
};

}  // namespace rutile::engine
