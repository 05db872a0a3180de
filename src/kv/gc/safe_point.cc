#include "kv/gc/safe_point.h"

#include <memory>
#include <optional>
#include <string>

#include "codec/keys.h"

namespace rutile::kv {

namespace {

Result<RegionMetadata> LoadRegionMetadata(const store::ReadView& view) {
  return ReadMetaRecord(view.snapshot, codec::SafePointKey(view.region.id), DecodeRegionMetadata);
}

}  // namespace

Result<RegionMetadata> ReadRegionMetadata(const store::ReadView& view) {
  if (view.metadata_cache == nullptr) return LoadRegionMetadata(view);
  if (const auto cached = view.metadata_cache->Find(view.metadata_version)) {
    return *static_cast<const RegionMetadata*>(cached.get());
  }
  RUTILE_ASSIGN_OR_RETURN(const RegionMetadata metadata, LoadRegionMetadata(view));
  view.metadata_cache->Remember(view.metadata_version,
                                std::make_shared<const RegionMetadata>(metadata));
  return metadata;
}

Result<mvcc::Timestamp> SafePointOf(const store::ReadView& view) {
  RUTILE_ASSIGN_OR_RETURN(const RegionMetadata metadata, ReadRegionMetadata(view));
  return metadata.safe_point;
}

}  // namespace rutile::kv
