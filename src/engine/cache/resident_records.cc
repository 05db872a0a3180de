#include "engine/cache/resident_records.h"

#include <cstdint>
#include <string>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "codec/keys.h"

namespace rutile::engine {
namespace {

// This is enough for about 30,000 locks. Writers wait while the table is loaded or written back.
constexpr std::uint64_t kMaxLockTableBytes = std::uint64_t{8} << 20;
constexpr std::uint64_t kLockOverheadBytes = 160;
constexpr std::uint64_t kMaxTombstonesToLoadPast = 16'384;

std::uint64_t MemoryOf(const SortedMap& locks) {
  return locks.bytes() + locks.size() * kLockOverheadBytes;
}

class MetaIterator final : public Iterator {
 public:
  MetaIterator(std::unique_ptr<Iterator> stored, ResidentRecords resident)
      : stored_(std::move(stored)), resident_(std::move(resident)) {}

  bool Valid() const override { return stored_->Valid(); }
  void Seek(std::string_view key) override { stored_->Seek(key); }
  void SeekBefore(std::string_view key) override { stored_->SeekBefore(key); }
  void Next() override { stored_->Next(); }
  void Prev() override { stored_->Prev(); }
  std::string_view key() const override { return stored_->key(); }
  std::string_view value() const override {
    const SortedMap::Record* record = resident_.FindInMeta(key());
    return record != nullptr ? std::string_view(record->value) : stored_->value();
  }
  Status status() const override { return stored_->status(); }

 private:
  const std::unique_ptr<Iterator> stored_;
  const ResidentRecords resident_;
};

}  // namespace

std::vector<const WriteBatch::Change*> ResidentRecords::ChangesToStore(
    const WriteBatch& batch) const {
  std::vector<const WriteBatch::Change*> changes;
  changes.reserve(batch.changes().size());
  bool deletes_meta = false;
  for (const WriteBatch::Change& change : batch.changes()) {
    if (change.family == ColumnFamily::kLock && locks_) continue;
    if (change.family == ColumnFamily::kMeta) {
      if (change.kind != WriteBatch::Kind::kPut) deletes_meta = true;
      if (!deletes_meta && FindInMeta(change.key) != nullptr) continue;
    }
    changes.push_back(&change);
  }
  return changes;
}

void ResidentRecords::Apply(const WriteBatch& batch) {
  for (const WriteBatch::Change& change : batch.changes()) {
    if (change.family == ColumnFamily::kLock && locks_) locks_->Apply(change);
    if (change.family == ColumnFamily::kMeta &&
        (change.kind == WriteBatch::Kind::kDeleteRange || codec::IsAppliedKey(change.key))) {
      applied_.Apply(change);
    }
  }
}

WriteBatch ResidentRecords::WriteBackBatch(const SortedMap& stored_locks) const {
  WriteBatch batch;
  applied_.ForEach([&](const SortedMap::Record& position) {
    batch.Put(ColumnFamily::kMeta, position.key, position.value);
  });
  if (!locks_) return batch;
  stored_locks.ForEach([&](const SortedMap::Record& lock) {
    if (locks_->Find(lock.key) == nullptr) batch.Delete(ColumnFamily::kLock, lock.key);
  });
  locks_->ForEach([&](const SortedMap::Record& lock) {
    // The maps share the records that have not changed.
    if (stored_locks.Find(lock.key) != &lock) batch.Put(ColumnFamily::kLock, lock.key, lock.value);
  });
  return batch;
}

void ResidentRecords::TryToLoadLocks(const KvEngine& backing) {
  // A table that is loaded nearly full would soon be unloaded again.
  constexpr std::uint64_t kMaxLoadedBytes = kMaxLockTableBytes / 4;
  // Without an upper bound, the estimate would search for the last key, past any number of
  // tombstones.
  const Bounds all = {.upper = "\xff"};
  if (locks_ || backing.ApproximateBytes(ColumnFamily::kLock, all) > kMaxLoadedBytes) return;
  const std::unique_ptr<const Snapshot> snapshot = backing.GetSnapshot();
  const std::unique_ptr<Iterator> stored =
      snapshot->NewIterator(ColumnFamily::kLock, {.max_skipped = kMaxTombstonesToLoadPast});
  SortedMap locks;
  for (stored->Seek({}); stored->Valid(); stored->Next()) {
    locks.Put(std::string(stored->key()), std::string(stored->value()));
    if (MemoryOf(locks) > kMaxLoadedBytes) return;
  }
  if (!stored->status().ok()) return;
  RUTILE_SOMETIMES(locks.size() > 0, "engine: the lock table loads stored locks");
  locks_ = std::move(locks);
}

bool ResidentRecords::HasTooManyLocks() const {
  return locks_ && locks_->size() > 0 &&
         (MemoryOf(*locks_) > kMaxLockTableBytes ||
          RUTILE_BUGGIFY("buggify engine: the lock table is full"));
}

const SortedMap::Record* ResidentRecords::FindInMeta(std::string_view key) const {
  return codec::IsAppliedKey(key) ? applied_.Find(key) : nullptr;
}

std::unique_ptr<Iterator> ResidentRecords::OverlayMeta(std::unique_ptr<Iterator> stored) const {
  return std::make_unique<MetaIterator>(std::move(stored), *this);
}

}  // namespace rutile::engine
