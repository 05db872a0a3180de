#include "placement/cluster/replacement.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstddef>

namespace rutile::placement {
namespace {

using store::PeerRole;

// Returns whether the voters on stores that satisfy `counts` are a majority. A joint configuration
// needs one on both sides.
template <class Predicate>
bool HasMajorityOn(const store::Region& region, const Predicate& counts) {
  for (const bool is_new_side : {false, true}) {
    std::size_t voters = 0;
    std::size_t counted = 0;
    for (const store::Peer& peer : region.peers) {
      if (peer.role == PeerRole::kLearner) continue;
      const bool is_incoming = peer.role == PeerRole::kIncomingVoter;
      if (peer.role != PeerRole::kVoter && is_incoming != is_new_side) continue;
      ++voters;
      if (counts(peer.store)) ++counted;
    }
    if (counted * 2 <= voters) return false;
  }
  return true;
}

std::string ListRegions(const std::vector<RegionId>& regions) {
  constexpr std::size_t kMaxListed = 10;
  std::string list = regions.size() == 1 ? "region " : "regions ";
  for (std::size_t i = 0; i < std::min(regions.size(), kMaxListed); ++i) {
    list += (i == 0 ? "" : ", ") + ToString(regions[i]);
  }
  if (regions.size() <= kMaxListed) return list;
  return fmt::format("{} and {} more", list, regions.size() - kMaxListed);
}

}  // namespace

std::vector<Command> ReplacementCommands(const StoreInfo& successor,
                                         const std::set<StoreId>& replaced) {
  // AddStore would reject the duplicate name or address.
  std::vector<Command> commands = {
      SetStoreState{.store = successor.id, .state = StoreState::kPreparing}, PutStore{successor}};
  for (const StoreId store : replaced) {
    commands.emplace_back(SetStoreState{.store = store, .state = StoreState::kDecommissioning});
  }
  return commands;
}

std::optional<StoreId> FindSuccessor(const State& state, const StoreInfo& store) {
  if (state.StateOf(store.id) != StoreState::kDecommissioning) return std::nullopt;
  std::optional<StoreId> successor;
  for (const auto& [id, other] : state.stores) {
    const StoreState other_state = state.StateOf(id);
    if (other_state == StoreState::kTombstone) continue;
    if (other_state == StoreState::kDecommissioning && id <= store.id) continue;
    if (other.name == store.name) return id;
    if (other.address == store.address) successor = id;
  }
  return successor;
}

std::string UniqueName(const State& state, const StoreInfo& store) {
  const std::optional<StoreId> successor = FindSuccessor(state, store);
  if (!successor || state.stores.at(*successor).name != store.name) return store.name;
  return store.name + ".replaced-" + ToString(store.id);
}

Status CheckMajoritiesWithout(const std::vector<store::Region>& regions,
                              const std::set<StoreId>& replaced, const std::set<StoreId>& live) {
  const auto remains = [&](StoreId id) { return !replaced.contains(id); };
  const auto is_live = [&](StoreId id) { return remains(id) && live.contains(id); };
  std::vector<RegionId> lost;
  std::vector<RegionId> waiting;
  for (const store::Region& region : regions) {
    const bool is_affected = std::ranges::any_of(region.peers, [&](const store::Peer& peer) {
      return peer.role != PeerRole::kLearner && !remains(peer.store);
    });
    if (!is_affected || HasMajorityOn(region, is_live)) continue;
    (HasMajorityOn(region, remains) ? waiting : lost).push_back(region.id);
  }
  if (!lost.empty()) {
    return Status(Code::kFailedPrecondition,
                  ListRegions(lost) + " cannot have a majority without it");
  }
  if (waiting.empty()) return {};
  return Status(
      Code::kUnavailable,
      ListRegions(waiting) + " cannot have a majority without it while other nodes are down");
}

}  // namespace rutile::placement
