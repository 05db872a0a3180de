#include "store/admin/split.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "codec/integers.h"

namespace rutile::store {
namespace {

// Other commands of a region begin with 1.
constexpr std::uint8_t kSplitFormat = 2;

}  // namespace

std::string EncodeSplit(const SplitCommand& split) {
  std::string out;
  codec::PutFixed8(&out, kSplitFormat);
  codec::PutVarint(&out, split.epoch.conf_version);
  codec::PutVarint(&out, split.epoch.version);
  codec::PutVarint(&out, split.parts.size());
  for (const SplitCommand::Part& part : split.parts) {
    codec::PutBytes(&out, part.end_key);
    codec::PutVarint(&out, part.region.value());
    codec::PutVarint(&out, part.peers.size());
    for (const PeerId peer : part.peers) codec::PutVarint(&out, peer.value());
  }
  return out;
}

bool IsSplit(std::string_view payload) {
  return !payload.empty() && static_cast<std::uint8_t>(payload.front()) == kSplitFormat;
}

Result<SplitCommand> DecodeSplit(std::string_view bytes) {
  codec::Reader reader(bytes);
  if (reader.Fixed8() != kSplitFormat) return Status(Code::kCorruption, "split: unknown format");
  SplitCommand split;
  split.epoch.conf_version = reader.Varint();
  split.epoch.version = reader.Varint();
  const std::uint64_t parts = reader.Varint();
  for (std::uint64_t i = 0; i < parts && reader.ok(); ++i) {
    SplitCommand::Part part;
    part.end_key = reader.Bytes();
    part.region = RegionId(reader.Varint());
    const std::uint64_t peers = reader.Varint();
    for (std::uint64_t j = 0; j < peers && reader.ok(); ++j) {
      part.peers.emplace_back(reader.Varint());
    }
    split.parts.push_back(std::move(part));
  }
  if (!reader.Done()) return Status(Code::kCorruption, "split: wrong length");
  return split;
}

std::vector<Region> PartsOf(const Region& region, const SplitCommand& split) {
  std::vector<Region> parts;
  Region left = region;
  left.epoch.version += split.parts.size();
  for (const SplitCommand::Part& part : split.parts) {
    RUTILE_CHECK(part.peers.size() == region.peers.size(), ToString(region));
    Region& born = parts.emplace_back(left);
    born.id = part.region;
    born.end_key = part.end_key;
    born.last_peer = {};
    born.merges = 0;
    born.absorbed = {};
    for (std::size_t i = 0; i < part.peers.size(); ++i) born.peers[i].id = part.peers[i];
    left.start_key = part.end_key;
  }
  parts.push_back(std::move(left));
  return parts;
}

std::uint64_t IdsForSplit(const Region& region, std::size_t keys) {
  return keys * (1 + region.peers.size());
}

Result<SplitCommand> PlanSplit(const Region& region, const std::vector<std::string>& keys,
                               std::uint64_t first_id) {
  SplitCommand split{.epoch = region.epoch};
  std::string_view begin = region.start_key;
  for (const std::string& key : keys) {
    if (key <= begin) {
      const bool is_border = key == region.start_key;
      return Status(Code::kFailedPrecondition,
                    is_border ? "region " + ToString(region.id) + " begins with that key already"
                              : "the keys to split region " + ToString(region.id) +
                                    " at are not in order, or not in the region");
    }
    if (!region.Contains(key)) {
      return Status(Code::kFailedPrecondition,
                    "a key to split at is not in region " + ToString(region.id));
    }
    SplitCommand::Part& part = split.parts.emplace_back();
    part.end_key = key;
    part.region = RegionId(first_id++);
    for (std::size_t i = 0; i < region.peers.size(); ++i) part.peers.emplace_back(first_id++);
    begin = key;
  }
  if (keys.empty()) return Status(Code::kFailedPrecondition, "no key to split at");
  return split;
}

void RegionUpdate::Append(RegionUpdate later) {
  region = std::move(later.region);
  std::ranges::move(later.children, std::back_inserter(children));
}

}  // namespace rutile::store
