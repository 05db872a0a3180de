#include "engine/rocks/rocks_iterator_pool.h"

#include <rocksdb/db.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>

#include "base/exceptions.h"
#include "engine/rocks/rocks_read_meter.h"
#include "engine/rocks/rocks_settings.h"

namespace rutile::engine {
namespace {

// This is one for each client thread of the largest node.
constexpr std::size_t kMaxIdleIterators = 32;

bool IsReusable(const RocksColumnFamily& family, const Bounds& bounds) {
  return family.fills_cache && !family.may_have_range_tombstones && !bounds.is_bulk &&
         bounds.newer_than == 0 && !bounds.verifies_ssts;
}

}  // namespace

// The options that cannot change while an iterator is open. Its bounds can.
struct RocksIteratorPool::Shape {
  const rocksdb::Snapshot* snapshot = nullptr;
  std::uint64_t sequence = 0;  // The snapshot's sequence number.
  const rocksdb::ColumnFamilyHandle* family = nullptr;
  std::uint64_t max_skipped = 0;
  bool is_prefix_seek = false;
  bool has_lower = false;
  bool has_upper = false;

  bool operator==(const Shape&) const = default;
};

// An iterator and its bounds, to which RocksDB keeps only pointers.
struct RocksIteratorPool::Entry {
  rocksdb::ReadOptions Options() const {
    rocksdb::ReadOptions options;
    options.snapshot = shape.snapshot;
    options.prefix_same_as_start = shape.is_prefix_seek;
    options.total_order_seek = !shape.is_prefix_seek;
    options.max_skippable_internal_keys = bounds.max_skipped;
    options.fill_cache = !bounds.is_bulk;
    if (bounds.newer_than != 0) {
      options.table_filter = std::bind_front(MayHaveVersionsAbove, bounds.newer_than);
    }
    if (shape.has_lower) options.iterate_lower_bound = &lower;
    if (shape.has_upper) options.iterate_upper_bound = &upper;
    return options;
  }

  Shape shape;
  Bounds bounds;
  rocksdb::Slice lower;
  rocksdb::Slice upper;
  std::unique_ptr<rocksdb::Iterator> iterator;
};

RocksIteratorPool::Lease::Lease(const RocksColumnFamily& family, const rocksdb::Snapshot* snapshot,
                                Bounds bounds, bool is_prefix_seek)
    : pool_(snapshot != nullptr && IsReusable(family, bounds) ? family.iterators : nullptr) {
  const Shape shape{.snapshot = snapshot,
                    .sequence = snapshot != nullptr ? snapshot->GetSequenceNumber() : 0,
                    .family = family.handle,
                    .max_skipped = bounds.max_skipped,
                    .is_prefix_seek = is_prefix_seek,
                    .has_lower = !bounds.lower.empty(),
                    .has_upper = !bounds.upper.empty()};
  if (pool_ != nullptr) entry_ = pool_->Take(shape);
  if (entry_ == nullptr) entry_ = std::make_unique<Entry>();
  entry_->shape = shape;
  entry_->bounds = std::move(bounds);
  entry_->lower = entry_->bounds.lower;
  entry_->upper = entry_->bounds.upper;
  DisablePerfCounters();
  if (entry_->iterator == nullptr) entry_->iterator = NewCheckedIterator(family, entry_->Options());
}

RocksIteratorPool::Lease::~Lease() {
  if (pool_ != nullptr && !IsUnwinding() && entry_->iterator->status().ok()) {
    pool_->Give(std::move(entry_));
  }
}

rocksdb::Iterator& RocksIteratorPool::Lease::iterator() const { return *entry_->iterator; }

const Bounds& RocksIteratorPool::Lease::bounds() const { return entry_->bounds; }

// Give() runs in destructors, so it must not allocate.
RocksIteratorPool::RocksIteratorPool(const rocksdb::DB& db) : db_(db) {
  idle_.reserve(kMaxIdleIterators);
}

RocksIteratorPool::~RocksIteratorPool() = default;

// Iterators are closed outside the mutex, because the last user of an obsolete SST deletes it.
void RocksIteratorPool::Clear() {
  std::array<std::unique_ptr<Entry>, kMaxIdleIterators> closing;
  MutexLock lock(mutex_);
  std::ranges::move(idle_, closing.begin());
  idle_.clear();
}

std::unique_ptr<RocksIteratorPool::Entry> RocksIteratorPool::Take(const Shape& shape) {
  MutexLock lock(mutex_);
  const auto found =
      std::ranges::find(idle_, shape, [](const auto& entry) { return entry->shape; });
  if (found == idle_.end()) return nullptr;
  std::unique_ptr<Entry> entry = std::move(*found);
  idle_.erase(found);
  return entry;
}

void RocksIteratorPool::Give(std::unique_ptr<Entry> entry) {
  MutexLock lock(mutex_);
  if (idle_.size() < kMaxIdleIterators && entry->shape.sequence == db_.GetLatestSequenceNumber()) {
    idle_.push_back(std::move(entry));
  }
}

}  // namespace rutile::engine
