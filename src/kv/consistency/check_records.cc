#include "kv/consistency/check_records.h"

#include <memory>

#include "codec/keys.h"

namespace rutile::kv {

void CheckRecords::Load() {
  std::set<RegionId> regions;
  {
    const std::unique_ptr<const engine::Snapshot> snapshot = engine_.GetSnapshot();
    const std::unique_ptr<engine::Iterator> iterator =
        snapshot->NewIterator(engine::ColumnFamily::kMeta,
                              {.lower = codec::RegionKeysBegin(), .upper = codec::RegionKeysEnd()});
    for (iterator->Seek({}); iterator->Valid(); iterator->Next()) {
      const RegionId region = codec::RegionOfCheckKey(iterator->key());
      if (!region.IsZero()) regions.insert(region);
    }
  }
  for (const RegionId region : regions) Update(region);
}

store::CheckRecord CheckRecords::Update(RegionId region, const store::CheckRecord& news) {
  store::CheckRecord& learned = learned_[region];
  learned = learned.With(news);
  const Result<store::CheckRecord> read = store::ReadCheckRecord(engine_, region);
  if (!read.ok()) return learned.With({.copied = learned.agreed.Next()});
  const store::CheckRecord& stored = read.value();
  const store::CheckRecord record = stored.With(learned);
  {
    MutexLock lock(mutex_);
    record.has_diverged() ? static_cast<void>(diverged_.insert(region))
                          : static_cast<void>(diverged_.erase(region));
  }
  const bool has_changed =
      record.is_copy() != stored.is_copy() || record.has_diverged() != stored.has_diverged();
  if (!has_changed || !may_store_()) return record;
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kMeta, codec::VerifiedCheckKey(region),
            store::EncodeCheckRecord(record));
  // No Raft log replays this write. After a failure, the next write of apply stops the node.
  if (engine_.Write(batch).ok() && record.has_diverged()) static_cast<void>(engine_.Flush());
  return record;
}

std::set<RegionId> CheckRecords::diverged() const {
  MutexLock lock(mutex_);
  return diverged_;
}

bool CheckRecords::has_diverged() const {
  MutexLock lock(mutex_);
  return !diverged_.empty();
}

}  // namespace rutile::kv
