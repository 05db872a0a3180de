#include "engine/rocks/rocks_read.h"

#include <rocksdb/db.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "engine/rocks/damage/rocks_damage.h"
#include "engine/rocks/rocks_disk_waits.h"
#include "engine/rocks/rocks_iterator_pool.h"
#include "engine/rocks/rocks_range_tombstones.h"
#include "engine/rocks/rocks_read_meter.h"
#include "engine/rocks/rocks_status.h"
#include "env/disk_wait.h"

namespace rutile::engine {
namespace {

// Returns true if the thread may not wait for the disk, and a read of `family` cannot promise that.
// In RocksDB 7.8, an iterator that honors range tombstones may also lose the error of a miss.
bool MustLeaveToOtherThread(const RocksColumnFamily& family) {
  if (!DiskPolicy::RefusesWaits() || (!IsRocksOpeningFile() && !family.may_have_range_tombstones)) {
    return false;
  }
  return !DiskWait(0).is_allowed();
}

// Adapts a rocksdb::Iterator to the Cursor interface. `Base` is Cursor or Iterator.
//
// It reads the iterator's position once after each move, because each of RocksDB's accessors is a
// chain of virtual calls. A subclass must call LoadPosition() after it has moved iterator().
template <class Base>
class RocksCursor : public Base {
 public:
  bool Valid() const final { return is_valid_; }

  void Next() final {
    RUTILE_CHECK(is_valid_);
    iterator_->Next();
    LoadPosition();
  }

  std::string_view key() const final {
    RUTILE_CHECK(is_valid_);
    return key_;
  }

  std::string_view value() const final {
    RUTILE_CHECK(is_valid_);
    return value_;
  }

  Status status() const final {
    return has_missed_ ? MissedCacheError() : family_.ToReadStatus(iterator_->status());
  }

 protected:
  RocksCursor(const RocksColumnFamily& family, const rocksdb::Snapshot* snapshot, Bounds bounds,
              bool is_prefix_seek)
      : family_(family),
        lease_(family, snapshot, std::move(bounds), is_prefix_seek),
        iterator_(&lease_.iterator()) {}

  rocksdb::Iterator& iterator() { return *iterator_; }
  const Bounds& bounds() const { return lease_.bounds(); }

  // Every seek begins with this. If it returns false, the seek has failed.
  bool BeginSeek() {
    is_valid_ = false;
    has_missed_ = MustLeaveToOtherThread(family_);
    return !has_missed_;
  }

  void LoadPosition() {
    is_valid_ = iterator_->Valid();
    if (!is_valid_) return;
    key_ = iterator_->key().ToStringView();
    value_ = iterator_->value().ToStringView();
  }

 private:
  const RocksColumnFamily family_;
  const RocksIteratorPool::Lease lease_;
  rocksdb::Iterator* const iterator_;
  bool is_valid_ = false;
  bool has_missed_ = false;
  std::string_view key_;
  std::string_view value_;
};

class RocksIterator final : public RocksCursor<Iterator> {
 public:
  RocksIterator(const RocksColumnFamily& family, const rocksdb::Snapshot* snapshot, Bounds within)
      : RocksCursor(family, snapshot, std::move(within), /*is_prefix_seek=*/false),
        is_empty_range_(!bounds().upper.empty() && bounds().upper <= bounds().lower) {}

  void Seek(std::string_view key) override {
    if (is_empty_range_ || !BeginSeek()) return;
    iterator().Seek(std::max<std::string_view>(key, bounds().lower));
    LoadPosition();
  }

  void SeekBefore(std::string_view key) override {
    if (is_empty_range_ || !BeginSeek()) return;
    if (key.empty() || (!bounds().upper.empty() && bounds().upper <= key)) {
      iterator().SeekToLast();
    } else {
      iterator().SeekForPrev(key);
      if (iterator().Valid() && iterator().key() == rocksdb::Slice(key)) iterator().Prev();
    }
    LoadPosition();
  }

  void Prev() override {
    RUTILE_CHECK(Valid());
    iterator().Prev();
    LoadPosition();
  }

 private:
  const bool is_empty_range_;  // No key can lie between the bounds.
};

class RocksVersionCursor final : public RocksCursor<Cursor> {
 public:
  RocksVersionCursor(const RocksColumnFamily& writes, const rocksdb::Snapshot* snapshot)
      : RocksCursor(writes, snapshot, {}, /*is_prefix_seek=*/true) {}

  void Seek(std::string_view key) override {
    RUTILE_CHECK(key.size() >= kVersionBytes);
    if (!BeginSeek()) return;
    iterator().Seek(key);
    LoadPosition();
  }
};

}  // namespace

Status RocksColumnFamily::ToReadStatus(const rocksdb::Status& status) const {
  if (status.IsTimedOut()) return MissedCacheError();
  suspects.Record(status);
  Status ours = FromRocks(status, directory);
  // An I/O error from an unreadable sector counts as corruption too.
  return IsDamage(status) ? Status(Code::kCorruption, ours.message()) : std::move(ours);
}

std::unique_ptr<rocksdb::Iterator> NewCheckedIterator(const RocksColumnFamily& family,
                                                      rocksdb::ReadOptions options) {
  if (!family.fills_cache) options.fill_cache = false;
  if (family.may_have_range_tombstones) return NewCrossCheckedIterator(family, options);
  options.ignore_range_deletions = true;
  DisablePerfCounters();
  return std::unique_ptr<rocksdb::Iterator>(family.db.NewIterator(options, family.handle));
}

Result<std::optional<std::string>> GetFromRocks(const RocksColumnFamily& family,
                                                const rocksdb::Snapshot* snapshot,
                                                std::string_view key) {
  if (MustLeaveToOtherThread(family)) return MissedCacheError();
  DisablePerfCounters();
  rocksdb::ReadOptions options;
  options.snapshot = snapshot;
  options.fill_cache = family.fills_cache;
  // The value is copied only once: RocksDB pins one that is in the block cache, and copies one from
  // a memtable into `copy`.
  std::string copy;
  rocksdb::PinnableSlice value(&copy);
  const rocksdb::Status status = family.db.Get(options, family.handle, key, &value);
  if (status.IsNotFound()) return std::optional<std::string>();
  if (!status.ok()) return family.ToReadStatus(status);
  if (value.IsPinned())
    return std::optional<std::string>(std::in_place, value.data(), value.size());
  return std::optional(std::move(copy));
}

std::unique_ptr<Iterator> NewRocksIterator(const RocksColumnFamily& family,
                                           const rocksdb::Snapshot* snapshot, Bounds bounds) {
  return std::make_unique<RocksIterator>(family, snapshot, std::move(bounds));
}

std::unique_ptr<Cursor> NewRocksVersionCursor(const RocksColumnFamily& writes,
                                              const rocksdb::Snapshot* snapshot) {
  return std::make_unique<RocksVersionCursor>(writes, snapshot);
}

Result<std::optional<std::string>> LastKeyInRocks(const RocksColumnFamily& family) {
  const std::unique_ptr<Iterator> iterator = NewRocksIterator(family, nullptr, {});
  iterator->SeekBefore({});
  if (iterator->Valid()) return std::optional<std::string>(iterator->key());
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return std::optional<std::string>();
}

}  // namespace rutile::engine
