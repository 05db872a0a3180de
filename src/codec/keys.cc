#include "codec/keys.h"

#include "codec/integers.h"

namespace rutile::codec {
namespace {

constexpr char kLostRange = 'L';
constexpr char kPlacement = 'P';
constexpr char kRegion = 'R';
constexpr char kNode = 'S';
constexpr char kApplied = 'a';
constexpr char kAppliedCheck = 'c';
constexpr char kDescriptor = 'd';
constexpr char kHistory = 'h';
constexpr char kSafePoint = 's';
constexpr char kTombstone = 't';
constexpr char kVerifiedCheck = 'v';

// Returns the exclusive upper bound of all keys that begin with `prefix`.
std::string PrefixEnd(char prefix) { return std::string(1, static_cast<char>(prefix + 1)); }

std::string KeyOfRegion(RegionId region, char suffix) {
  std::string key(1, kRegion);
  PutBigEndian64(&key, region.value());
  key.push_back(suffix);
  return key;
}

RegionId RegionOf(std::string_view key, char suffix) {
  if (key.size() != 10 || key.front() != kRegion || key.back() != suffix) return {};
  return RegionId(DecodeBigEndian64(key.data() + 1));
}

}  // namespace

std::string DataKey(std::string_view user_key, RawCf cf) {
  std::string key;
  key.reserve(1 + user_key.size());
  key.push_back(static_cast<char>(cf));
  key.append(user_key);
  return key;
}

std::string DataEndKey(std::string_view user_key, RawCf cf) {
  return user_key.empty() ? PrefixEnd(static_cast<char>(cf)) : DataKey(user_key, cf);
}

std::string RegionKey(RegionId region) { return KeyOfRegion(region, kDescriptor); }
std::string AppliedKey(RegionId region) { return KeyOfRegion(region, kApplied); }
std::string HistoryMetadataKey(RegionId region) { return KeyOfRegion(region, kHistory); }
std::string SafePointKey(RegionId region) { return KeyOfRegion(region, kSafePoint); }
std::string TombstoneKey(RegionId region) { return KeyOfRegion(region, kTombstone); }
std::string AppliedCheckKey(RegionId region) { return KeyOfRegion(region, kAppliedCheck); }
std::string VerifiedCheckKey(RegionId region) { return KeyOfRegion(region, kVerifiedCheck); }

std::string RegionKeysBegin() { return std::string(1, kRegion); }
std::string RegionKeysEnd() { return PrefixEnd(kRegion); }

RegionId RegionOfDescriptorKey(std::string_view key) { return RegionOf(key, kDescriptor); }
RegionId RegionOfTombstoneKey(std::string_view key) { return RegionOf(key, kTombstone); }
RegionId RegionOfCheckKey(std::string_view key) {
  return RegionOf(key, key.ends_with(kAppliedCheck) ? kAppliedCheck : kVerifiedCheck);
}

bool IsAppliedKey(std::string_view key) { return RegionOf(key, kApplied) != RegionId(); }

std::string PlacementKey(std::string_view name) {
  std::string key(1, kPlacement);
  key.append(name);
  return key;
}
std::string PlacementKeysBegin() { return std::string(1, kPlacement); }
std::string PlacementKeysEnd() { return PrefixEnd(kPlacement); }

std::string LostRangeKey(std::uint8_t family, std::string_view start) {
  return std::string{kLostRange, static_cast<char>(family)}.append(start);
}
std::string LostRangeKeysBegin() { return std::string(1, kLostRange); }
std::string LostRangeKeysEnd() { return PrefixEnd(kLostRange); }

std::string StoreFenceKey() { return {kNode, 'f'}; }

}  // namespace rutile::codec
