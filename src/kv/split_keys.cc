#include "kv/split_keys.h"

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <utility>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "codec/raw_history_keys.h"
#include "mvcc/keys.h"

namespace rutile::kv {
namespace {

struct KeySpace {
  engine::ColumnFamily family = engine::ColumnFamily::kDefault;
  codec::RawCf cf = codec::RawCf::kDefault;

  // Converts a data key, or the end of all data keys, to this key space.
  std::string From(const std::string& data_key) const {
    if (data_key == codec::DataEndKey("")) return codec::DataEndKey("", cf);
    return codec::DataKey(codec::UserKey(data_key), cf);
  }
  std::string ToDataKey(std::string_view key) const {
    return codec::DataKey(codec::UserKey(key, cf));
  }
};

// The key spaces that count toward a region's size. The lock CF is small, so it is ignored.
constexpr std::array kSizedKeySpaces = {
    KeySpace{}, KeySpace{.family = engine::ColumnFamily::kWrite},
    KeySpace{.cf = codec::RawCf::kLock}, KeySpace{.cf = codec::RawCf::kWrite}};
// The maximum number of binary search steps for one split key.
constexpr int kMaxBisections = 40;
// The number of bytes after the common prefix of two keys with which their midpoint is computed.
constexpr std::size_t kPrecisionBytes = 8;

std::uint64_t BytesBetween(const engine::KvEngine& engine, const std::string& lower,
                           const std::string& upper) {
  if (lower >= upper) return 0;
  std::uint64_t bytes = 0;
  for (const KeySpace& space : kSizedKeySpaces) {
    bytes += engine.ApproximateBytes(space.family,
                                     {.lower = space.From(lower), .upper = space.From(upper)});
  }
  // Raw history counts like the old versions of a transactional key.
  const std::string_view end = upper == codec::DataEndKey("") ? "" : codec::UserKey(upper);
  return bytes + engine.ApproximateBytes(engine::ColumnFamily::kWrite,
                                         {.lower = codec::RawHistoryStartKey(codec::UserKey(lower)),
                                          .upper = codec::RawHistoryEndKey(end)});
}

// Returns the key halfway between two keys, treating them as base-256 fractions.
std::string Midpoint(std::string_view low, std::string_view high) {
  const auto differ = std::ranges::mismatch(low, high);
  const std::size_t size = static_cast<std::size_t>(differ.in1 - low.begin()) + kPrecisionBytes;
  const auto digit = [](std::string_view key, std::size_t i) -> unsigned {
    return i < key.size() ? static_cast<unsigned char>(key[i]) : 0;
  };
  std::string middle(size, '\0');
  unsigned carry = 0;
  for (std::size_t i = size; i-- > 0;) {
    const unsigned sum = digit(low, i) + digit(high, i) + carry;
    middle[i] = static_cast<char>(sum & 0xFF);
    carry = sum >> 8;
  }
  for (char& at : middle) {
    const unsigned value = (carry << 8) + static_cast<unsigned char>(at);
    at = static_cast<char>(value / 2);
    carry = value % 2;
  }
  return middle;
}

// Finds keys of a region in one snapshot, across the key spaces that count toward its size. It
// takes and returns data keys.
class RegionKeys {
 public:
  RegionKeys(const engine::KvEngine& engine, const engine::Bounds& bounds)
      : snapshot_(engine.GetSnapshot()) {
    for (const KeySpace& space : kSizedKeySpaces) {
      iterators_.emplace_back(
          space, snapshot_->NewIterator(space.family, {.lower = space.From(bounds.lower),
                                                       .upper = space.From(bounds.upper)}));
    }
  }
  const engine::Snapshot& snapshot() const { return *snapshot_; }
  // Returns the first key at or after `from`, or nullopt if there is none.
  Result<std::optional<std::string>> FirstAtOrAfter(const std::string& from) {
    std::optional<std::string> lowest;
    for (const auto& [space, iterator] : iterators_) {
      iterator->Seek(space.From(from));
      RUTILE_RETURN_IF_ERROR(iterator->status());
      if (!iterator->Valid()) continue;
      std::string found = space.ToDataKey(iterator->key());
      if (!lowest || found < *lowest) lowest = std::move(found);
    }
    return lowest;
  }
  // Returns the last key before `key`, or the last key of all if `key` is empty. Returns an empty
  // string if there is none.
  Result<std::string> LastBefore(const std::string& key) {
    std::string greatest;
    for (const auto& [space, iterator] : iterators_) {
      iterator->SeekBefore(key.empty() ? key : space.From(key));
      RUTILE_RETURN_IF_ERROR(iterator->status());
      if (iterator->Valid()) greatest = std::max(greatest, space.ToDataKey(iterator->key()));
    }
    return greatest;
  }

 private:
  const std::unique_ptr<const engine::Snapshot> snapshot_;
  std::vector<std::pair<KeySpace, std::unique_ptr<engine::Iterator>>> iterators_;
};

}  // namespace

Result<bool> HoldsAtLeast(const engine::KvEngine& engine, const store::Region& region,
                          std::uint64_t bytes) {
  const engine::Bounds bounds = store::BoundsOf(region);
  std::vector<std::pair<engine::ColumnFamily, engine::Bounds>> ranges = {
      {engine::ColumnFamily::kWrite,
       {.lower = codec::RawHistoryStartKey(region.start_key),
        .upper = codec::RawHistoryEndKey(region.end_key)}}};
  for (const KeySpace& space : kSizedKeySpaces) {
    ranges.emplace_back(space.family, engine::Bounds{.lower = space.From(bounds.lower),
                                                     .upper = space.From(bounds.upper)});
  }
  const auto snapshot = engine.GetSnapshot();
  std::uint64_t found = 0;
  for (auto& [family, range] : ranges) {
    range.is_bulk = true;
    const auto records = snapshot->NewIterator(family, range);
    for (records->Seek(range.lower); records->Valid(); records->Next()) {
      found += records->key().size() + records->value().size();
      if (found >= bytes) return true;
    }
    RUTILE_RETURN_IF_ERROR(records->status());
  }
  return false;
}

Result<bool> HasTransactionalKeys(const engine::Snapshot& snapshot) {
  for (const auto family : {engine::ColumnFamily::kWrite, engine::ColumnFamily::kLock}) {
    const auto iterator = snapshot.NewIterator(family, {});
    iterator->Seek(codec::DataKey(""));  // This skips raw history.
    RUTILE_RETURN_IF_ERROR(iterator->status());
    if (iterator->Valid()) return true;
  }
  return false;
}

Result<std::string> AlignSplitKey(const engine::Snapshot& snapshot, std::string_view key) {
  std::string_view suffix = key;
  if (!codec::DecodeMemcomparable(&suffix) || suffix.empty()) return std::string(key);
  std::string encoded(key.substr(0, key.size() - suffix.size()));
  // A value may exist without its write record, during a restore or GC, so the form of a version is
  // enough. Timestamps are stored inverted, and begin with four set bits until the year 2109.
  if (suffix.size() == engine::kVersionBytes && static_cast<unsigned char>(suffix[0]) >= 0xF0) {
    return encoded;
  }
  // Raw keys may begin with an encoded key too, and must be able to split behind it.
  const std::string lock_key = codec::DataKey(encoded);
  for (const auto family : {engine::ColumnFamily::kWrite, engine::ColumnFamily::kLock}) {
    const auto records =
        snapshot.NewIterator(family, {.lower = lock_key, .upper = mvcc::EndOfVersions(lock_key)});
    records->Seek(lock_key);
    RUTILE_RETURN_IF_ERROR(records->status());
    if (records->Valid()) return encoded;
  }
  return std::string(key);
}

std::uint64_t ApproximateRegionSize(const engine::KvEngine& engine, const store::Region& region) {
  const engine::Bounds bounds = store::BoundsOf(region);
  return BytesBetween(engine, bounds.lower, bounds.upper);
}

Result<std::vector<std::string>> FindSplitKeys(const engine::KvEngine& engine,
                                               const store::Region& region,
                                               std::uint64_t child_bytes,
                                               std::size_t max_children) {
  std::vector<std::string> split_keys;
  const engine::Bounds bounds = store::BoundsOf(region);
  RegionKeys keys(engine, bounds);
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> first,
                          keys.FirstAtOrAfter(bounds.lower));
  if (!first) return split_keys;
  RUTILE_ASSIGN_OR_RETURN(const std::string last, keys.LastBefore(""));
  std::uint64_t remaining_bytes = BytesBetween(engine, bounds.lower, bounds.upper);
  std::string begin = *first;
  while (split_keys.size() + 1 < max_children && remaining_bytes >= child_bytes + child_bytes / 2) {
    std::string low = begin, high = last;
    for (int i = 0; i < kMaxBisections && low < high; ++i) {
      const std::string middle = Midpoint(low, high);
      if (middle <= low || middle >= high) break;
      // Move the bound to the nearest existing key, so that no step is spent on a gap between keys.
      if (BytesBetween(engine, begin, middle) < child_bytes) {
        RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> next, keys.FirstAtOrAfter(middle));
        low = next.value_or(high);
      } else {
        RUTILE_ASSIGN_OR_RETURN(high, keys.LastBefore(middle));
        high.push_back('\0');
      }
    }
    high = std::max(low, high);
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> found, keys.FirstAtOrAfter(high));
    if (!found) break;
    RUTILE_ASSIGN_OR_RETURN(std::string split_key,
                            AlignSplitKey(keys.snapshot(), codec::UserKey(*found)));
    if (const std::string aligned = codec::DataKey(split_key); aligned <= begin) {
      // All data so far belongs to one user key, so split at the next one.
      const std::string end = aligned == *found ? aligned + '\0' : mvcc::EndOfVersions(aligned);
      RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> next, keys.FirstAtOrAfter(end));
      if (!next) break;
      RUTILE_ASSIGN_OR_RETURN(split_key, AlignSplitKey(keys.snapshot(), codec::UserKey(*next)));
    }
    // There must be keys on both sides.
    const std::string data_key = codec::DataKey(split_key);
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> right_key,
                            keys.FirstAtOrAfter(data_key));
    if (data_key <= begin || split_key <= region.start_key || !right_key) break;
    begin = data_key;
    remaining_bytes = BytesBetween(engine, begin, bounds.upper);
    split_keys.push_back(std::move(split_key));
  }
  return split_keys;
}

}  // namespace rutile::kv
