#include "placement/cluster/membership.h"

#include <algorithm>
#include <map>
#include <memory>

#include "placement/cluster/replacement.h"

namespace rutile::placement {
namespace {

constexpr std::uint64_t kDefaultReplicas = 3;

Member ToMember(StoreInfo store) {
  return {.store = store.id, .name = std::move(store.name), .address = std::move(store.address)};
}

}  // namespace

Membership::Membership(Options options, const RaftGroup& group)
    : options_(std::move(options)), group_(group) {
  addresses_.Learn(options_.self.id, options_.self.address);
}

StoreInfo Membership::Resolve(const State& state, StoreInfo store) const {
  store.name = UniqueName(state, store);
  store.address = addresses_.Find(store.id, store.address);
  return store;
}

StoreInfo Membership::UnregisteredStore(const Member& node) const {
  return {.id = node.store,
          .name = node.name,
          .address = node.address,
          .version = options_.self.version};
}

std::optional<Member> Membership::FindNode(StoreId store) const {
  const std::shared_ptr<const State> state = group_.View();
  const auto registered = state->stores.find(store);
  if (registered != state->stores.end()) return ToMember(Resolve(*state, registered->second));
  const auto initial = std::ranges::find(options_.initial_nodes, store, &Member::store);
  if (initial == options_.initial_nodes.end()) return std::nullopt;
  return ToMember(Resolve(*state, UnregisteredStore(*initial)));
}

std::vector<StoreInfo> Membership::ListStores(const State& state, bool with_tombstones) const {
  std::map<StoreId, StoreInfo> all = state.stores;
  for (const Member& node : options_.initial_nodes) {
    all.try_emplace(node.store, UnregisteredStore(node));
  }
  std::vector<StoreInfo> stores;
  for (auto& [id, info] : all) {
    if (state.StateOf(id) == StoreState::kTombstone && !with_tombstones) continue;
    stores.push_back(Resolve(state, std::move(info)));
  }
  return stores;
}

std::vector<Member> Membership::nodes() const {
  std::vector<StoreInfo> stores = ListStores(*group_.View(), /*with_tombstones=*/false);
  std::vector<Member> nodes;
  nodes.reserve(stores.size());
  for (StoreInfo& store : stores) nodes.push_back(ToMember(std::move(store)));
  return nodes;
}

std::vector<Member> Membership::members() const {
  const std::optional<store::LeaseState> replica = group_.GetLeaseState();
  if (!replica || replica->region->IsUninitialized()) return nodes();
  std::vector<Member> members;
  for (const store::Peer& peer : replica->region->peers) {
    if (peer.role != store::PeerRole::kVoter && peer.role != store::PeerRole::kIncomingVoter) {
      continue;
    }
    if (std::optional<Member> member = FindNode(peer.store)) members.push_back(*std::move(member));
  }
  std::ranges::sort(members, {}, &Member::store);
  return members;
}

std::uint64_t Membership::replicas() const {
  if (const std::uint64_t persisted = group_.View()->replicas; persisted != 0) return persisted;
  if (options_.replicas != 0) return std::min<std::uint64_t>(options_.replicas, kMaxReplicas);
  return std::max<std::uint64_t>(kDefaultReplicas, options_.initial_nodes.size());
}

bool Membership::NotifyChanges() {
  if (group_.View()->StateOf(self().id) == StoreState::kTombstone || is_marked_removed_) {
    if (!std::exchange(has_notified_removal_, true)) options_.on_removed();
    return false;
  }
  if (std::vector<Member> current = nodes(); current != notified_nodes_) {
    notified_nodes_ = std::move(current);
    options_.on_nodes(notified_nodes_);
  }
  return true;
}

}  // namespace rutile::placement
