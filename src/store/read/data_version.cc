#include "store/read/data_version.h"

#include <optional>
#include <string>

#include "codec/crc64.h"
#include "codec/keys.h"

namespace rutile::store {

Result<std::uint64_t> ReadDataVersion(const engine::Snapshot& snapshot, RegionId region) {
  const std::string key = codec::AppliedKey(region);
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> position,
                          snapshot.Get(engine::ColumnFamily::kMeta, key));
  if (!position) return std::uint64_t{0};
  return codec::Crc64(*position, codec::Crc64(key));
}

}  // namespace rutile::store
