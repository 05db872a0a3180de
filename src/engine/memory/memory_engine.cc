#include "engine/memory/memory_engine.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/buggify.h"
#include "base/mutex.h"
#include "engine/cache/caching_engine.h"
#include "engine/compaction_filter.h"
#include "engine/memory/image.h"
#include "engine/memory/memory_sst.h"
#include "engine/memory/simulated_misses.h"

namespace rutile::engine {
namespace {

constexpr char kImageName[] = "image";
// It is small, so that simulations evict from the caches.
constexpr std::size_t kSimulatedCacheBytes = std::size_t{256} << 10;

// An iterator that fails as if it had exceeded Bounds::max_skipped. This engine keeps no
// tombstones, so a buggify point decides when that happens.
class SkipLimitIterator final : public Iterator {
 public:
  bool Valid() const override { return false; }
  void Seek(std::string_view /*key*/) override {}
  void SeekBefore(std::string_view /*key*/) override {}
  void Next() override { RUTILE_CHECK(Valid()); }
  void Prev() override { RUTILE_CHECK(Valid()); }
  std::string_view key() const override { return {}; }
  std::string_view value() const override { return {}; }
  Status status() const override {
    return Status(Code::kDeadlineExceeded, "the iterator skipped too many deleted keys");
  }
};

class MemoryVersionCursor final : public Cursor {
 public:
  explicit MemoryVersionCursor(const SortedMap& writes) : writes_(writes.NewIterator({})) {}

  void Seek(std::string_view key) override {
    RUTILE_CHECK(key.size() >= kVersionBytes);
    user_key_ = key.substr(0, key.size() - kVersionBytes);
    writes_->Seek(key);
  }
  bool Valid() const override {
    return writes_->Valid() && writes_->key().size() == user_key_.size() + kVersionBytes &&
           writes_->key().starts_with(user_key_);
  }
  void Next() override {
    RUTILE_CHECK(Valid());
    writes_->Next();
  }
  std::string_view key() const override {
    RUTILE_CHECK(Valid());
    return writes_->key();
  }
  std::string_view value() const override {
    RUTILE_CHECK(Valid());
    return writes_->value();
  }
  Status status() const override { return {}; }

 private:
  const std::unique_ptr<Iterator> writes_;
  std::string user_key_;  // The key of the last Seek(), without its version suffix.
};

// Holds the contents of the open snapshots, where DropFiles() can change them. Thread-safe.
class OpenSnapshots {
 public:
  using Handle = std::multimap<std::uint64_t, Contents>::iterator;

  Handle Add(const Contents& contents) {
    MutexLock lock(mutex_);
    return by_sequence_.emplace(contents.sequence, contents);
  }
  void Remove(Handle snapshot) {
    MutexLock lock(mutex_);
    by_sequence_.erase(snapshot);
  }
  SortedMap Of(Handle snapshot, ColumnFamily family) const {
    MutexLock lock(mutex_);
    return snapshot->second.of(family);
  }
  template <class Change>
  void ChangeAll(const Change& change) {
    MutexLock lock(mutex_);
    for (auto& [sequence, contents] : by_sequence_) change(&contents);
  }
  std::size_t size() const {
    MutexLock lock(mutex_);
    return by_sequence_.size();
  }
  // Returns the sequence number of the oldest snapshot, or nullopt if none is open.
  std::optional<std::uint64_t> oldest() const {
    MutexLock lock(mutex_);
    return by_sequence_.empty() ? std::nullopt : std::optional(by_sequence_.begin()->first);
  }

 private:
  mutable Mutex mutex_;
  std::multimap<std::uint64_t, Contents> by_sequence_ GUARDED_BY(mutex_);
};

class MemorySnapshot final : public Snapshot {
 public:
  // `open` holds the engine's snapshots and must outlive this one.
  MemorySnapshot(const Contents& contents, OpenSnapshots& open, SimulatedMisses misses)
      : open_(open), handle_(open.Add(contents)), misses_(misses) {}
  ~MemorySnapshot() override { open_.Remove(handle_); }
  MemorySnapshot(const MemorySnapshot&) = delete;
  MemorySnapshot& operator=(const MemorySnapshot&) = delete;

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    if (misses_.Misses()) return MissedCacheError();
    return open_.Of(handle_, family).Get(key);
  }

  std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override {
    if (bounds.max_skipped != 0 && RUTILE_BUGGIFY("buggify engine: many deleted keys")) {
      return std::make_unique<SkipLimitIterator>();
    }
    return misses_.Wrap(open_.Of(handle_, family).NewIterator(std::move(bounds)));
  }

  std::unique_ptr<Cursor> NewVersionCursor() const override {
    return misses_.Wrap(std::unique_ptr<Cursor>(
        std::make_unique<MemoryVersionCursor>(open_.Of(handle_, ColumnFamily::kWrite))));
  }

 private:
  OpenSnapshots& open_;
  const OpenSnapshots::Handle handle_;
  const SimulatedMisses misses_;
};

// Keeps two versions of the data as persistent maps: the current contents and those of the image on
// disk. Thread-safe. See OpenMemoryEngine().
class MemoryEngine final : public BackingEngine {
 public:
  MemoryEngine(FileSystem& files, std::string directory, Contents contents, const bool* is_cold)
      : misses_(is_cold),
        files_(files),
        directory_(std::move(directory)),
        contents_(std::move(contents)),
        durable_(contents_) {}

  ~MemoryEngine() override {
    RUTILE_CHECK(open_snapshots_.size() == 0, "a snapshot outlives its engine");
  }

  Status WriteChanges(Changes changes) override {
    MutexLock lock(mutex_);
    if (!failure_.ok()) return failure_;
    if (changes.empty()) return {};
    for (const WriteBatch::Change* change : changes) contents_.of(change->family).Apply(*change);
    ++contents_.sequence;
    return {};
  }

  std::unique_ptr<const Snapshot> GetSnapshot() const override {
    return std::make_unique<MemorySnapshot>(CurrentContents(), open_snapshots_, misses_);
  }

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    return CurrentContents(family).Get(key);
  }

  bool NeedsFlush() override { return false; }
  std::size_t ChargeBlockCache(std::size_t /*bytes*/) override { return kSimulatedCacheBytes; }

  Status Flush() override {
    // Held while the image is written, so that an older image never replaces a newer one. Only
    // other flushes wait for it.
    MutexLock flushing(flush_mutex_);
    Contents current_contents;
    {
      MutexLock lock(mutex_);
      if (!failure_.ok()) return failure_;
      if (durable_.sequence == contents_.sequence) return {};
      current_contents = contents_;
    }
    RUTILE_RETURN_IF_ERROR(WriteImage(current_contents));
    MutexLock lock(mutex_);
    older_ = std::exchange(durable_, std::move(current_contents));
    return {};
  }

  Result<std::unique_ptr<SstWriter>> NewSstWriter(const SstFile& sst) override {
    return NewMemorySstWriter(files_, sst);
  }

  std::unique_ptr<SstEncoder> NewSstEncoder(ColumnFamily family) override {
    return NewMemorySstEncoder(family);
  }

  Result<std::unique_ptr<SstReceiver>> NewSstReceiver(const SstFile& sst) override {
    return NewMemorySstReceiver(files_, sst);
  }

  Status Ingest(const std::vector<SstFile>& ssts) override {
    std::vector<SortedMap> records;
    for (const SstFile& sst : ssts) {
      if (!files_.Exists(sst.path)) return Status(Code::kCorruption, sst.path + " is missing");
      RUTILE_ASSIGN_OR_RETURN(records.emplace_back(), ReadMemorySst(files_, sst));
    }
    MutexLock flushing(flush_mutex_);
    Contents durable;
    {
      MutexLock lock(mutex_);
      if (!failure_.ok()) return failure_;
      durable = durable_;
    }
    for (std::size_t i = 0; i < ssts.size(); ++i)
      AddRecords(records[i], &durable.of(ssts[i].family));
    RUTILE_RETURN_IF_ERROR(WriteImage(durable));
    MutexLock lock(mutex_);
    durable_ = std::move(durable);
    for (std::size_t i = 0; i < ssts.size(); ++i)
      AddRecords(records[i], &contents_.of(ssts[i].family));
    ++contents_.sequence;
    return {};
  }

  Result<SstExtent> ExtentOf(const SstFile& sst) const override {
    RUTILE_ASSIGN_OR_RETURN(const SortedMap records, ReadMemorySst(files_, sst));
    if (records.size() == 0) return Status(Code::kCorruption, sst.path + " has no records");
    return SstExtent{.begin = records.FirstAtLeast("")->key,
                     .end = records.Last()->key + '\0',
                     .bytes = records.bytes()};
  }

  void SetCompactionFilter(std::shared_ptr<CompactionFilter> filter) override {
    MutexLock lock(mutex_);
    filter_ = std::move(filter);
  }

  // Boundaries have no effect, because all data is in one file.
  void SetBoundaries(std::shared_ptr<const KeyBoundaries> /*boundaries*/) override {}

  // Filters only the records that have been flushed. If the image cannot be written, nothing
  // changes.
  Status Compact(ColumnFamily family, const Bounds& bounds) override {
    MutexLock flushing(flush_mutex_);
    Contents durable;
    std::shared_ptr<CompactionFilter> filter;
    {
      MutexLock lock(mutex_);
      if (!failure_.ok()) return failure_;
      durable = durable_;
      filter = filter_;
    }
    if (filter == nullptr) return {};
    const std::uint64_t stable_sequence =
        std::min(durable.sequence, open_snapshots_.oldest().value_or(durable.sequence));
    const std::unique_ptr<CompactionFilter::Pass> pass = filter->BeginPass(family, stable_sequence);
    if (pass == nullptr) return {};
    const SortedMap before = durable.of(family);
    std::vector<const SortedMap::Record*> dropped;
    for (const auto* record = before.FirstAtLeast(bounds.lower);
         record != nullptr && (bounds.upper.empty() || record->key < bounds.upper);
         record = before.FirstAbove(record->key)) {
      if (pass->ShouldDrop(record->key, record->value)) dropped.push_back(record);
    }
    if (dropped.empty()) return {};
    for (const SortedMap::Record* record : dropped) {
      durable.of(family).Delete(record->key);
    }
    RUTILE_RETURN_IF_ERROR(
        WriteFileAtomically(files_, directory_, kImageName, EncodeImage(durable)));
    MutexLock lock(mutex_);
    durable_ = std::move(durable);
    SortedMap& map = contents_.of(family);
    for (const SortedMap::Record* record : dropped) {
      const SortedMap::Record* current = map.Find(record->key);
      // Keep the record if it was overwritten after the last flush.
      if (current != nullptr && current->value == record->value) map.Delete(record->key);
    }
    return {};
  }

  // Does the worst that RocksDB may do. The range loses its records in the image, in the current
  // contents and in all snapshots, and every other record of the previous image reappears.
  Status DropFiles(ColumnFamily family, const std::string& begin, const std::string& end) override {
    MutexLock flushing(flush_mutex_);
    Contents durable;
    SortedMap older;
    {
      MutexLock lock(mutex_);
      if (!failure_.ok()) return failure_;
      durable = durable_;
      older = older_.of(family);
    }
    if (durable.of(family).BytesBetween(begin, end) == 0) return {};
    RUTILE_SOMETIMES(open_snapshots_.size() > 0, "engine: SSTs are dropped under a snapshot");
    const auto drop = [&](Contents* contents) {
      SortedMap& map = contents->of(family);
      map.DeleteRange(begin, end);
      bool reappears = false;
      for (const auto* record = older.FirstAtLeast(begin);
           record != nullptr && (end.empty() || record->key < end);
           record = older.FirstAbove(record->key)) {
        reappears = !reappears;
        if (reappears) map.Put(record->key, record->value);
      }
    };
    drop(&durable);
    RUTILE_RETURN_IF_ERROR(WriteImage(durable));
    MutexLock lock(mutex_);
    durable_ = std::move(durable);
    drop(&contents_);
    open_snapshots_.ChangeAll(drop);
    return {};
  }

  bool HasSnapshotBefore(std::uint64_t sequence) const override {
    return open_snapshots_.oldest().value_or(sequence) < sequence;
  }

  std::uint64_t WrittenSequence() const override { return CurrentContents().sequence; }

  std::uint64_t DurableSequence() const override {
    MutexLock lock(mutex_);
    return durable_.sequence;
  }

  std::uint64_t ApproximateBytes(ColumnFamily family, const Bounds& bounds) const override {
    return CurrentContents(family).BytesBetween(bounds.lower, bounds.upper);
  }

  std::vector<std::pair<std::string, std::uint64_t>> Statistics() const override {
    const Contents current_contents = CurrentContents();
    std::vector<std::pair<std::string, std::uint64_t>> statistics = {
        {"durable_sequence", DurableSequence()}, {"open_snapshots", open_snapshots_.size()}};
    for (const ColumnFamily family : kAllColumnFamilies) {
      const std::string name(ToString(family));
      statistics.emplace_back(name + "_keys", current_contents.of(family).size());
      statistics.emplace_back(name + "_bytes", current_contents.of(family).bytes());
    }
    return statistics;
  }

 private:
  static void AddRecords(const SortedMap& sst, SortedMap* family) {
    sst.ForEach([&](const SortedMap::Record& record) { family->Put(record.key, record.value); });
  }

  // Replaces the image on disk. After an error, every later write fails.
  Status WriteImage(const Contents& contents) REQUIRES(flush_mutex_) {
    Status written = WriteFileAtomically(files_, directory_, kImageName, EncodeImage(contents));
    if (written.ok()) return {};
    MutexLock lock(mutex_);
    failure_ = std::move(written).WithContext("the engine's image in " + directory_);
    return failure_;
  }

  Contents CurrentContents() const {
    MutexLock lock(mutex_);
    return contents_;
  }

  SortedMap CurrentContents(ColumnFamily family) const {
    MutexLock lock(mutex_);
    return contents_.of(family);
  }

  // These are constant after construction.
  const SimulatedMisses misses_;
  FileSystem& files_;
  const std::string directory_;

  mutable OpenSnapshots open_snapshots_;

  Mutex flush_mutex_;  // It is acquired before mutex_.

  mutable Mutex mutex_;
  Contents contents_ GUARDED_BY(mutex_);
  Contents durable_ GUARDED_BY(mutex_);  // The contents of the image on disk.
  Contents older_ GUARDED_BY(mutex_);    // The image that the last flush replaced.
  std::shared_ptr<CompactionFilter> filter_ GUARDED_BY(mutex_);
  // The first error. Every later write and flush returns it.
  Status failure_ GUARDED_BY(mutex_);
};

}  // namespace

Result<std::unique_ptr<KvEngine>> OpenMemoryEngine(FileSystem& files, std::string directory,
                                                   const bool* is_cold) {
  RUTILE_RETURN_IF_ERROR(files.CreateDirectories(directory));
  Result<std::string> image = files.ReadAll(directory + "/" + kImageName);
  Contents contents;
  if (image.ok()) {
    Result<Contents> decoded = DecodeImage(image.value());
    if (!decoded.ok()) return decoded.status().WithContext(directory + "/" + kImageName);
    contents = std::move(decoded).value();
  } else if (image.status().code() != Code::kNotFound) {
    return image.status();
  }
  return WithCaches(
      std::make_unique<MemoryEngine>(files, std::move(directory), std::move(contents), is_cold));
}

}  // namespace rutile::engine
