#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "engine/sorted_map.h"

namespace rutile::engine {

// The complete state of the memory engine at one point in time. Copying is cheap.
struct Contents {
  std::array<SortedMap, kAllColumnFamilies.size()> families = {};
  std::uint64_t sequence = 0;  // The sequence number of the last write that it includes.

  SortedMap& of(ColumnFamily family) { return families[static_cast<std::size_t>(family)]; }
  const SortedMap& of(ColumnFamily family) const {
    return families[static_cast<std::size_t>(family)];
  }
};

// Serializes `contents` in the format of docs/internals/formats/engine-image.md.
std::string EncodeImage(const Contents& contents);
// Returns kCorruption if the image is damaged, and kFailedPrecondition if a newer version of Rutile
// wrote it.
Result<Contents> DecodeImage(std::string_view image);

}  // namespace rutile::engine
