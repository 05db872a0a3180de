#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "codec/fields.h"

// The write fences of a cluster, which placement stores as one value under kFencesKey. See
// docs/internals/formats/cluster-jobs.md.
namespace rutile::codec {

// Keys in the form that clients send.
struct FencedRange {
  bool is_raw = false;
  KeyRange keys = {};

  bool Overlaps(const FencedRange& other) const {
    return is_raw == other.is_raw && !keys.Intersect(other.keys).empty();
  }
};

// The name of a standby's fence. Other jobs cannot take it over.
inline constexpr char kStandbyFence[] = "standby";

// Makes some keys reject all writers but one job.
struct Fence {
  std::string name = {};  // All runs of a job use the same one.
  std::string description = {};
  std::vector<FencedRange> ranges = {};
  std::uint64_t holder = 0;  // Requests with this task id may write. It differs for each run.
  // The first timestamp from which no other writer has changed the keys, or zero if it is unknown.
  std::uint64_t timestamp = 0;

  bool Overlaps(const Fence& other) const {
    return std::ranges::find_first_of(ranges, other.ranges, &FencedRange::Overlaps) != ranges.end();
  }
};

struct FenceTable {
  static constexpr std::uint8_t kFormat = 1;
  static constexpr std::size_t kMaxFences = 256;

  // Each change raises it, so that nodes can tell which table is newer.
  std::uint64_t revision = 0;
  std::vector<Fence> fences = {};
};

void Fields(auto& io, Is<FencedRange> auto& range) { io(range.is_raw, range.keys); }
void Fields(auto& io, Is<Fence> auto& fence) {
  io(fence.name, fence.description, fence.ranges, fence.holder, fence.timestamp);
}

inline std::string EncodeFences(const FenceTable& table) {
  return EncodeTagged(FenceTable::kFormat, table.revision, table.fences);
}
// No bytes stand for an empty table. Returns nullopt if they are malformed.
inline std::optional<FenceTable> DecodeFences(std::string_view bytes) {
  FenceTable table;
  if (bytes.empty() || DecodeTagged(bytes, FenceTable::kFormat, table.revision, table.fences)) {
    return table;
  }
  return std::nullopt;
}
// Returns FenceTable::revision without decoding the fences.
inline std::uint64_t RevisionOfFences(std::string_view bytes) {
  return bytes.empty() ? 0 : Reader(bytes.substr(1)).Varint();
}

}  // namespace rutile::codec
