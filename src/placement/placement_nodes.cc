// Which nodes there are, and on which of them placement runs.

#include <algorithm>
#include <map>
#include <utility>

#include "placement/cluster/replacement.h"
#include "placement/placement.h"

namespace rutile::placement {

namespace {

// Returns the store with its latest address, and with a name that no other store has.
Member CurrentMember(const State& state, const AddressBook& addresses, const StoreInfo& store) {
  return {.store = store.id,
          .name = UniqueName(state, store),
          .address = addresses.Find(store.id, store.address)};
}

StoreInfo ToStoreInfo(const Member& node) {
  return {.id = node.store, .name = node.name, .address = node.address};
}

}  // namespace

std::optional<Member> Placement::FindNode(StoreId store) const {
  const std::shared_ptr<const State> state = View();
  const auto found = state->stores.find(store);
  if (found != state->stores.end()) return CurrentMember(*state, addresses_, found->second);
  const auto known = std::ranges::find(options_.nodes, store, &Member::store);
  if (known == options_.nodes.end()) return std::nullopt;
  return CurrentMember(*state, addresses_, ToStoreInfo(*known));
}

std::vector<Member> Placement::nodes() const {
  const std::shared_ptr<const State> state = View();
  std::map<StoreId, StoreInfo> all = state->stores;
  for (const Member& node : options_.nodes) all.try_emplace(node.store, ToStoreInfo(node));
  std::vector<Member> nodes;
  for (const auto& [id, info] : all) {
    if (state->StateOf(id) == StoreState::kGone) continue;
    nodes.push_back(CurrentMember(*state, addresses_, info));
  }
  return nodes;
}

std::vector<Member> Placement::members() const {
  const std::optional<store::GateState> gate = store_.Gate(store::kPlacementRegion);
  if (!gate || gate->region->IsWaiting()) return nodes();
  std::vector<Member> members;
  for (const store::Peer& peer : gate->region->peers) {
    if (peer.role != store::PeerRole::kVoter && peer.role != store::PeerRole::kIncomingVoter) {
      continue;
    }
    if (std::optional<Member> member = FindNode(peer.store)) members.push_back(*std::move(member));
  }
  std::ranges::sort(members, {}, &Member::store);
  return members;
}

std::uint64_t Placement::replicas() const {
  constexpr std::uint64_t kUsual = 3;
  if (const std::uint64_t said = View()->replicas; said != 0) return said;
  if (options_.replicas != 0) {
    return std::min<std::uint64_t>(options_.replicas, kMaxReplicas);
  }
  return std::max<std::uint64_t>(kUsual, options_.nodes.size());
}

std::vector<StoreStatus> Placement::Stores(bool with_gone) const {
  std::map<StoreId, StoreStatus> stores;
  // Nodes are known before they have registered.
  for (const Member& node : options_.nodes) {
    stores[node.store].info = {.id = node.store,
                               .name = node.name,
                               .address = node.address,
                               .version = options_.self.version};
  }
  const std::shared_ptr<const State> state = View();
  for (const auto& [id, info] : state->stores) stores[id].info = info;
  const Instant now = clock_.Now();
  MutexLock lock(mutex_);
  std::vector<StoreStatus> all;
  for (auto& [id, status] : stores) {
    status.state = state->StateOf(id);
    if (status.state == StoreState::kGone && !with_gone) continue;
    Member current = CurrentMember(*state, addresses_, status.info);
    status.info.name = std::move(current.name);
    status.info.address = std::move(current.address);
    if (const auto heard = heard_.find(id); heard != heard_.end()) {
      status.silent_for = now - heard->second;
    }
    if (const auto told = told_by_.find(id); told != told_by_.end()) {
      status.news = told->second.news;
    }
    if (const auto off_by = wall_clocks_.OffBy(id, now)) {
      status.clock_off_by = Milliseconds(*off_by);
    }
    all.push_back(std::move(status));
  }
  return all;
}

void Placement::LookAtNodes() {
  const std::shared_ptr<const State> state = View();
  bool is_removed = state->StateOf(self()) == StoreState::kGone;
  {
    MutexLock lock(mutex_);
    is_removed = is_removed || is_removed_;
  }
  if (is_removed) {
    if (!std::exchange(told_removed_, true)) options_.on_removed();
    return;
  }
  if (std::vector<Member> now = nodes(); now != told_nodes_) {
    told_nodes_ = std::move(now);
    options_.on_nodes(told_nodes_);
  }
  const bool is_set = state->replicas != 0 || state->cluster_version < cluster_version::kMoves;
  if (is_set || !IsLeader()) return;
  Execute(SetReplicas{replicas()}, [](const Result<std::string>&) {});  // If it fails, soon again.
}

}  // namespace rutile::placement
