#include "kv/gc/recent_records.h"

#include <memory>

#include "codec/keys.h"
#include "kv/region_metadata.h"
#include "mvcc/keys.h"

namespace rutile::kv {

std::optional<std::uint64_t> CountRecentRecords(const engine::KvEngine& engine,
                                                const store::Region& region,
                                                std::uint64_t max_read) {
  const std::unique_ptr<const engine::Snapshot> snapshot = engine.GetBulkSnapshot();
  const Result<RegionMetadata> metadata =
      ReadMetaRecord(*snapshot, codec::SafePointKey(region.id), DecodeRegionMetadata);
  if (!metadata.ok() || metadata.value().collected_below.IsZero()) return std::nullopt;
  const mvcc::Timestamp since = metadata.value().collected_below;
  engine::Bounds within = store::BoundsOf(region);
  within.is_bulk = true;
  within.newer_than = since.value() - 1;
  const auto records = snapshot->NewIterator(engine::ColumnFamily::kWrite, within);
  std::uint64_t read = 0;
  std::uint64_t recent = 0;
  for (records->Seek(within.lower); records->Valid(); records->Next()) {
    if (++read > max_read) return std::nullopt;
    const auto version = mvcc::SplitVersionKey(records->key());
    if (!version || version->timestamp >= since) ++recent;
  }
  return records->status().ok() ? std::optional(recent) : std::nullopt;
}

}  // namespace rutile::kv
