#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/check.h"
#include "base/ids.h"

namespace rutile::codec {

// Builds and parses the keys of the storage engine. See docs/internals/formats/keys.md.
//
//   Column families default, lock and write:  'z' + user key
//   Column family default:                    'x' or 'y' + user key, see RawCf
//   Column family write:                      'h' + ...  the history of raw keys
//   Column family meta:
//     'L' u8(family) start     a key range that was lost with a damaged SST
//     'P' ...                  placement's state
//     'R' u64be(region) 'a'    the region's applied position
//     'R' u64be(region) 'c'    what apply has recorded for the region's consistency check
//     'R' u64be(region) 'd'    the region's descriptor
//     'R' u64be(region) 'h'    the region's history metadata, for change feeds
//     'R' u64be(region) 's'    the region's GC safe point
//     'R' u64be(region) 't'    the region's tombstone: its last peer destroyed on this store
//     'R' u64be(region) 'v'    what the region's consistency check has recorded
//     'S' 'f'                  stores that `rutile recover` has fenced
//     'S' 'i'                  reserved, never written

inline constexpr char kDataPrefix = 'z';
inline constexpr char kRawHistoryPrefix = 'h';

// The column family that a raw request names. Each is a key space in the engine's default CF, so
// raw keys never mix with locks and write records. The value is the prefix of its engine keys. The
// prefixes are adjacent, so that every key between two of them belongs to a region.
enum class RawCf : char { kLock = 'x', kWrite = 'y', kDefault = kDataPrefix };
inline constexpr std::array kExtraRawCfs = {RawCf::kLock, RawCf::kWrite};

// Returns the engine key for a user key. The mapping preserves order.
std::string DataKey(std::string_view user_key, RawCf cf = RawCf::kDefault);
// Returns the engine key for the exclusive upper bound `user_key`. An empty bound means the end of
// all user keys.
std::string DataEndKey(std::string_view user_key, RawCf cf = RawCf::kDefault);
// Returns the user key inside `data_key`, which must have been built by DataKey.
inline std::string_view UserKey(std::string_view data_key, RawCf cf = RawCf::kDefault) {
  RUTILE_CHECK(data_key.starts_with(static_cast<char>(cf)));
  return data_key.substr(1);
}

// These return the keys of a region's descriptor, applied position, history metadata, safe point
// and tombstone.
std::string RegionKey(RegionId region);
std::string AppliedKey(RegionId region);
std::string HistoryMetadataKey(RegionId region);
std::string SafePointKey(RegionId region);
std::string TombstoneKey(RegionId region);
// These return the keys of the two parts of a region's store::CheckRecord.
std::string AppliedCheckKey(RegionId region);
std::string VerifiedCheckKey(RegionId region);
// These return the bounds [begin, end) of those keys for all regions.
std::string RegionKeysBegin();
std::string RegionKeysEnd();
// Returns the region id if `key` is a descriptor key, and zero otherwise.
RegionId RegionOfDescriptorKey(std::string_view key);
// Returns the region id if `key` is a tombstone key, and zero otherwise.
RegionId RegionOfTombstoneKey(std::string_view key);
// Returns the region id if `key` is that of a part of a store::CheckRecord, and zero otherwise.
RegionId RegionOfCheckKey(std::string_view key);

bool IsAppliedKey(std::string_view key);

// These return the key of placement's record `name`, and the bounds [begin, end) of all such keys.
std::string PlacementKey(std::string_view name);
std::string PlacementKeysBegin();
std::string PlacementKeysEnd();

// These return the key that records the lost range that begins at `start` in column family `family`
// (see engine/lost_ranges.h), and the bounds [begin, end) of all such keys.
std::string LostRangeKey(std::uint8_t family, std::string_view start);
std::string LostRangeKeysBegin();
std::string LostRangeKeysEnd();

// Returns the key of the list of fenced stores. An operator has declared those stores lost, so
// their messages are dropped (see store::StoreFence).
std::string StoreFenceKey();

}  // namespace rutile::codec
