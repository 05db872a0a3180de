#include "engine/rocks/rocks_batch.h"

#include <rocksdb/db.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <tuple>
#include <vector>

#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

using Change = WriteBatch::Change;

bool IsPutWithin(const Change& change, const Change& range) {
  return change.kind == WriteBatch::Kind::kPut && change.family == range.family &&
         change.key >= range.key && (range.value.empty() || change.key < range.value);
}

// Expands `range` into point deletions; rocks_range_tombstones.h explains why. `earlier` are the
// changes that precede `range` in the same batch.
Status ConvertRange(const RocksColumnFamily& family, Changes earlier, const Change& range,
                    rocksdb::WriteBatch* converted) {
  if (!range.value.empty() && range.value <= range.key) return {};
  const rocksdb::Slice upper(range.value);
  rocksdb::ReadOptions options;
  options.total_order_seek = true;
  options.fill_cache = false;
  if (!range.value.empty()) options.iterate_upper_bound = &upper;
  const std::unique_ptr<rocksdb::Iterator> iterator = NewCheckedIterator(family, options);
  rocksdb::Status status;
  for (iterator->Seek(range.key); iterator->Valid() && status.ok(); iterator->Next()) {
    status = converted->Delete(family.handle, iterator->key());
  }
  if (status.ok()) status = iterator->status();
  for (const Change* change : earlier) {
    if (status.ok() && IsPutWithin(*change, range)) {
      status = converted->Delete(family.handle, change->key);
    }
  }
  return family.ToReadStatus(status);
}

// Returns the last change of each key, sorted by key. RocksDB inserts sorted keys faster, because
// it searches from the previous position, and a value that is overwritten in the same batch is
// never visible. `changes` must contain no range deletion, whose effect depends on the order.
std::vector<const Change*> SortAndDeduplicate(Changes changes) {
  std::vector<const Change*> sorted(changes.begin(), changes.end());
  std::stable_sort(sorted.begin(), sorted.end(), [](const Change* a, const Change* b) {
    return std::tie(a->family, a->key) < std::tie(b->family, b->key);
  });
  // Keep only the last change of each key.
  const auto last = std::unique(
      sorted.rbegin(), sorted.rend(),
      [](const Change* a, const Change* b) { return a->family == b->family && a->key == b->key; });
  sorted.erase(sorted.begin(), last.base());
  return sorted;
}

Status ConvertInOrder(Changes changes, const RocksColumnFamilies& families,
                      rocksdb::WriteBatch* converted) {
  for (std::size_t i = 0; i < changes.size(); ++i) {
    const Change& change = *changes[i];
    const RocksColumnFamily family = families.Of(change.family);
    rocksdb::Status status;
    switch (change.kind) {
      case WriteBatch::Kind::kPut:
        status = converted->Put(family.handle, change.key, change.value);
        break;
      case WriteBatch::Kind::kDelete: status = converted->Delete(family.handle, change.key); break;
      case WriteBatch::Kind::kDeleteRange:
        RUTILE_RETURN_IF_ERROR(ConvertRange(family, changes.first(i), change, converted));
        break;
    }
    if (!status.ok()) return FromRocks(status, family.directory);
  }
  return {};
}

}  // namespace

Status ConvertBatch(Changes changes, const RocksColumnFamilies& families,
                    rocksdb::WriteBatch* converted) {
  const bool has_range = std::ranges::any_of(
      changes, [](const Change* change) { return change->kind == WriteBatch::Kind::kDeleteRange; });
  if (has_range) return ConvertInOrder(changes, families, converted);
  for (const Change* change : SortAndDeduplicate(changes)) {
    const RocksColumnFamily family = families.Of(change->family);
    const rocksdb::Status status = change->kind == WriteBatch::Kind::kPut
                                       ? converted->Put(family.handle, change->key, change->value)
                                       : converted->Delete(family.handle, change->key);
    if (!status.ok()) return FromRocks(status, family.directory);
  }
  return {};
}

}  // namespace rutile::engine
