#include "schedule/plan/affinity_groups.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "codec/fields.h"

namespace rutile::schedule {
namespace {

constexpr std::uint8_t kAffinityGroupsFormat = 1;

std::vector<const AffinityGroups::value_type*> GroupsInKeyOrder(const AffinityGroups& groups) {
  std::vector<const AffinityGroups::value_type*> sorted;
  sorted.reserve(groups.size());
  for (const auto& entry : groups) sorted.push_back(&entry);
  std::ranges::stable_sort(sorted, {}, [](const AffinityGroups::value_type* entry) {
    return std::string_view(entry->second.range.lower);
  });
  return sorted;
}

std::vector<StoreId> SortedVoterStores(const store::Region& region) {
  std::vector<StoreId> stores;
  for (const store::Peer& peer : region.peers) {
    if (peer.role != store::PeerRole::kLearner) stores.push_back(peer.store);
  }
  std::ranges::sort(stores);
  return stores;
}

}  // namespace

void Fields(auto& io, codec::Is<AffinityGroup> auto& group) {
  io(group.created_at_seconds, group.range);
}

Result<std::string> EncodeAffinityGroups(const AffinityGroups& groups) {
  const auto sorted = GroupsInKeyOrder(groups);
  const auto overlap = std::ranges::adjacent_find(sorted, [](const auto* left, const auto* right) {
    return left->second.range.Contains(right->second.range.lower);
  });
  if (overlap != sorted.end()) {
    return Status(Code::kInvalidArgument,
                  fmt::format("the key ranges of the affinity groups {} and {} overlap",
                              overlap[0]->first, overlap[1]->first));
  }
  std::string out = codec::EncodeTagged(kAffinityGroupsFormat, groups);
  if (out.size() <= kMaxAffinityGroupsBytes) return out;
  return Status(Code::kInvalidArgument,
                fmt::format("the affinity groups would exceed {} bytes; remove the affinity of "
                            "some tables first",
                            kMaxAffinityGroupsBytes));
}

std::optional<AffinityGroups> DecodeAffinityGroups(std::string_view bytes) {
  if (bytes.size() > kMaxAffinityGroupsBytes) return std::nullopt;
  std::vector<std::pair<std::string, AffinityGroup>> listed;
  if (!codec::DecodeTagged(bytes, kAffinityGroupsFormat, listed)) return std::nullopt;
  AffinityGroups groups;
  for (auto& [id, group] : listed) {
    if (group.range.empty()) return std::nullopt;
    groups[id] = std::move(group);
  }
  return groups;
}

AffinityGroups ReadAffinityGroups(const placement::EtcdStore& etcd) {
  const placement::EtcdKeyValuePtr stored = etcd.Find(kAffinityGroupsKey);
  if (stored == nullptr) return {};
  return DecodeAffinityGroups(stored->value).value_or(AffinityGroups());
}

std::vector<ClusterView::Span> FindAffinitySpans(const AffinityGroups& groups,
                                                 std::span<const placement::Route> routes) {
  const auto count_while = [routes](const auto& holds) {
    return static_cast<std::uint32_t>(
        std::ranges::partition_point(routes, holds, &placement::Route::region) - routes.begin());
  };
  std::vector<ClusterView::Span> spans;
  for (const auto* entry : GroupsInKeyOrder(groups)) {
    const KeyRange& range = entry->second.range;
    const std::uint32_t begin = count_while([&range](const store::Region& region) {
      return !region.end_key.empty() && region.end_key <= range.lower;
    });
    const std::uint32_t end = count_while([&range](const store::Region& region) {
      return range.upper.empty() || region.start_key < range.upper;
    });
    if (begin >= end) continue;
    if (spans.empty() || spans.back().end <= begin) spans.push_back({.begin = begin});
    spans.back().end = std::max(spans.back().end, end);
  }
  return spans;
}

AffinityProgress MeasureAffinity(std::span<const placement::Route> routes) {
  AffinityProgress progress{.regions = routes.size()};
  if (routes.empty()) return progress;
  const placement::Route& anchor = routes.front();
  if (!anchor.leader) return progress;
  progress.leader = anchor.leader->store;
  progress.voters = SortedVoterStores(anchor.region);
  for (const placement::Route& route : routes) {
    const bool has_leader = route.leader && route.leader->store == progress.leader;
    if (has_leader && SortedVoterStores(route.region) == progress.voters) {
      ++progress.colocated_regions;
    }
  }
  return progress;
}

}  // namespace rutile::schedule
