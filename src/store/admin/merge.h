#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "store/region/region.h"

namespace rutile::store {

// A region, the source, is absorbed by the one behind it, the target. No data move, and the
// target's log alone decides: docs/design/merge.md. This file has the rules, as functions of
// descriptors.

// The payload of an entry; docs/formats/command.md.
struct MergeCommand {
  enum class Kind : std::uint8_t {
    kFreeze = 1,  // The source stops serving.
    kAbsorb = 2,  // The target takes its keys. Only when every member is ready.
    kTouch = 3,   // The target leaves the epoch in which it could do so.
    kThaw = 4,    // The source serves again. Only when its Fate is kSpared.
  };
  Kind kind = Kind::kTouch;
  RegionEpoch epoch = {};  // Of the region whose log has the entry: in any other it is void.
  Region other = {};       // kFreeze: the target. kAbsorb: the source, frozen.
};

std::string EncodeMerge(const MergeCommand& command);
// Whether a command of this region is one.
bool IsMerge(RegionId region, std::string_view payload);
Result<MergeCommand> DecodeMerge(std::string_view bytes);

// Neighbors with voters on the same stores, and nothing else under way.
bool CanMerge(const Region& source, const Region& target);
// What the region is after the entry; nothing: the entry is void. Every other raises the epoch.
std::optional<Region> RegionAfter(const Region& region, const MergeCommand& command);
// What is remembered of a frozen source once it is absorbed.
Region AsAbsorbed(Region source);

// What a descriptor of the target, applied anywhere at any time, proves of a frozen source.
enum class Fate : std::uint8_t { kUnknown, kAbsorbed, kSpared };
Fate FateOf(const Region& source, const Region& target);

// A target is about to have more keys on its store.
struct Growth {
  Region target = {};  // Afterwards.
  // By an entry: the source whose data it takes over. Nothing: a snapshot brings all data.
  std::optional<Region> source = {};
};
// Whether the store has made room for it.
enum class Room : std::uint8_t { kNotYet, kMade, kSourceLost };

}  // namespace rutile::store
