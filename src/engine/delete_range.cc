#include "engine/delete_range.h"

#include <algorithm>
#include <memory>

#include "base/diagnostics/buggify.h"

namespace rutile::engine {
namespace {

// Deleting this much in one write takes about a millisecond.
constexpr std::size_t kMaxSmallKeys = 1024;
constexpr std::size_t kMaxSmallBytes = std::size_t{1} << 20;
// All other writers wait for each write of DeleteEachKey().
constexpr std::size_t kKeysPerWrite = 128;

bool PutsData(const WriteBatch::Change& change) {
  return change.kind == WriteBatch::Kind::kPut && change.family != ColumnFamily::kMeta;
}

}  // namespace

bool MayBeLarge(const WriteBatch::Change& change) {
  return change.kind == WriteBatch::Kind::kDeleteRange && change.family != ColumnFamily::kMeta &&
         change.key < change.value;
}

Result<bool> HasLargeDeletions(const KvEngine& engine, const WriteBatch& batch) {
  if (std::ranges::any_of(batch.changes(), PutsData)) return false;
  const std::unique_ptr<const Snapshot> snapshot = engine.GetSnapshot();
  std::size_t keys = 0;
  std::size_t bytes = 0;
  for (const WriteBatch::Change& change : batch.changes()) {
    if (!MayBeLarge(change)) continue;
    // The write reads the SSTs, whatever the read cache holds. Only locks are newer in memory.
    const std::unique_ptr<Iterator> iterator = snapshot->NewIterator(
        change.family, {.lower = change.key,
                        .upper = change.value,
                        .max_skipped = kMaxSmallKeys,
                        .verifies_ssts = change.family != ColumnFamily::kLock});
    for (iterator->Seek(change.key); iterator->Valid(); iterator->Next()) {
      bytes += iterator->key().size() + iterator->value().size();
      if (++keys > kMaxSmallKeys || bytes > kMaxSmallBytes) return true;
    }
    if (iterator->status().code() == Code::kDeadlineExceeded) return true;
    RUTILE_RETURN_IF_ERROR(iterator->status());
  }
  return keys > 0 && RUTILE_BUGGIFY("buggify engine: a small range counts as large");
}

Status DeleteEachKey(KvEngine& engine, ColumnFamily family, const std::string& begin,
                     const std::string& end) {
  const std::unique_ptr<const Snapshot> snapshot = engine.GetSnapshot();
  const std::unique_ptr<Iterator> iterator =
      snapshot->NewIterator(family, {.lower = begin, .upper = end, .is_bulk = true});
  WriteBatch batch;
  for (iterator->Seek(begin); iterator->Valid(); iterator->Next()) {
    batch.Delete(family, std::string(iterator->key()));
    if (batch.changes().size() < kKeysPerWrite) continue;
    RUTILE_RETURN_IF_ERROR(engine.Write(batch));
    batch.Clear();
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  return engine.Write(batch);
}

}  // namespace rutile::engine
