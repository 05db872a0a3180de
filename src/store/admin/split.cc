#include "store/admin/split.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.h"
#include "base/random.h"
#include "codec/fields.h"

namespace rutile::store {
namespace {

// The first byte of an entry's payload identifies the kind of command: 1 is a client command, 2 a
// split, and 3 a merge command.
constexpr std::uint8_t kSplitFormat = 2;

// Picks a child's region id among the `count` ids that it shares with its peers. A region's log
// stream is its id modulo the number of streams. If the region always took the first id, ids would
// advance in steps of four with three replicas, and all regions would share one stream.
RegionId ChooseRegionId(std::uint64_t first, std::uint64_t count) {
  return RegionId(first + SeededRandom(first).Next() % count);
}

}  // namespace

void Fields(auto& io, codec::Is<SplitCommand::Child> auto& child) {
  io(child.end_key, child.region, child.peers);
}
void Fields(auto& io, codec::Is<SplitCommand> auto& split) {
  io(split.epoch.conf_version, split.epoch.version, split.children);
}

std::string EncodeSplit(const SplitCommand& split) {
  return codec::EncodeTagged(kSplitFormat, split);
}

bool IsSplit(std::string_view payload) {
  return !payload.empty() && static_cast<std::uint8_t>(payload.front()) == kSplitFormat;
}

Result<SplitCommand> DecodeSplit(std::string_view bytes) {
  if (!IsSplit(bytes)) return Status(Code::kCorruption, "split: unknown format");
  if (SplitCommand split; codec::DecodeTagged(bytes, kSplitFormat, split)) return split;
  return Status(Code::kCorruption, "split: wrong length");
}

std::vector<Region> RegionsAfterSplit(const Region& region, const SplitCommand& split) {
  std::vector<Region> regions;
  Region parent = region;
  parent.epoch.version += split.children.size();
  for (const SplitCommand::Child& child : split.children) {
    RUTILE_CHECK(child.peers.size() == region.peers.size(), ToString(region));
    Region& created = regions.emplace_back(parent);
    created.id = child.region;
    created.end_key = child.end_key;
    created.last_peer = {};
    created.merges = 0;
    created.last_merge_source = {};
    for (std::size_t i = 0; i < child.peers.size(); ++i) created.peers[i].id = child.peers[i];
    parent.start_key = child.end_key;
  }
  regions.push_back(std::move(parent));
  return regions;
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
      const bool is_start_key = key == region.start_key;
      return Status(Code::kFailedPrecondition,
                    is_start_key
                        ? "region " + ToString(region.id) + " already starts at the split key"
                        : "the split keys for region " + ToString(region.id) +
                              " are not in increasing order, or not in the region");
    }
    if (!region.Contains(key)) {
      return Status(Code::kFailedPrecondition,
                    "a split key is not in region " + ToString(region.id));
    }
    SplitCommand::Child& child = split.children.emplace_back();
    child.end_key = key;
    const std::uint64_t ids = IdsForSplit(region, 1);
    child.region = ChooseRegionId(first_id, ids);
    for (const std::uint64_t end = first_id + ids; first_id < end; ++first_id) {
      if (first_id != child.region.value()) child.peers.emplace_back(first_id);
    }
    begin = key;
  }
  if (keys.empty()) return Status(Code::kFailedPrecondition, "no split key is given");
  return split;
}

void RegionUpdate::Append(RegionUpdate later) {
  region = std::move(later.region);
  std::ranges::move(later.children, std::back_inserter(children));
}

}  // namespace rutile::store
