// The methods of Cluster that add nodes, remove them and change their state.

#include <algorithm>
#include <memory>
#include <utility>

#include "node/bootstrap/identity.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {
namespace {

constexpr Duration kJoinRetryInterval = Milliseconds(500);

}  // namespace

placement::Placement* Cluster::AnyPlacement() {
  placement::Placement* any = nullptr;
  for (std::size_t i = 0; i < size(); ++i) {
    if (!is_up(i)) continue;
    any = &node(i)->placement();
    if (any->IsLeader()) break;
  }
  return any;
}

void Cluster::ExecuteWithRetry(placement::Command command, std::function<void()> then,
                               const std::shared_ptr<bool>& is_done) {
  if (placement::Placement* const placement = AnyPlacement()) {
    placement->version_raiser().ReachVersion(
        placement::cluster_version::kMoves,
        [this, placement, command, then, is_done](const Status& reached) {
          if (!reached.ok()) return;
          placement->Execute(command, [this, then, is_done](const Result<std::string>& rejection) {
            if (!rejection.ok() || !rejection.value().empty() || std::exchange(*is_done, true))
              return;
            world_.After(Duration(0), then);
          });
        });
  }
  // A retry does not wait for the last attempt, so those of many nodes would saturate a slow
  // placement for good.
  constexpr std::int64_t kJoinsPerInterval = 4;
  const std::int64_t joining =
      std::ranges::count_if(processes_, [](const auto& process) { return !process.has_joined; });
  world_.After(kJoinRetryInterval * std::max<std::int64_t>(1, joining / kJoinsPerInterval),
               [this, command = std::move(command), then = std::move(then), is_done] {
                 if (!*is_done) ExecuteWithRetry(command, then, is_done);
               });
}

void Cluster::Join(std::size_t node) {
  const placement::Member& member = nodes_[node];
  ExecuteWithRetry(placement::AddStore{{.id = store(node),
                                        .name = member.name,
                                        .address = member.address,
                                        .version = node::kReportedVersion}},
                   [this, node] {
                     processes_[node].has_joined = true;
                     if (!machine(node).is_running()) Start(node);
                   });
}

void Cluster::SetState(std::size_t node, placement::StoreState state) {
  ExecuteWithRetry(placement::SetStoreState{.store = store(node), .state = state}, [] {});
}

void Cluster::OnRemoved(std::size_t node) {
  world_.After(Duration(0), [this, node] {
    processes_[node].was_removed = true;
    Kill(node);
  });
}

node::ClusterSpec Cluster::SpecFor(std::size_t node) const {
  if (node < spec_.members.size()) return spec_;
  std::vector<placement::Member> known = spec_.members;
  known.push_back(nodes_[node]);
  return node::ClusterSpec::Known(spec_.id, spec_.api, std::move(known));
}

Result<node::Identity> Cluster::IdentityOf(std::size_t node, FileSystem& files) {
  const std::string& name = nodes_[node].name;
  if (node < spec_.members.size()) return node::EstablishIdentity(files, spec_, name);
  Result<node::Identity> found = node::LoadIdentity(files);
  if (found.ok() || found.status().code() != Code::kNotFound) return found;
  const node::Identity identity{
      .cluster = spec_.id, .store = store(node), .name = name, .api = spec_.api};
  RUTILE_RETURN_IF_ERROR(node::SaveIdentity(files, identity));
  return identity;
}

}  // namespace rutile::sim
