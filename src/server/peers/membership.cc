#include "server/peers/membership.h"

#include <utility>

#include "config/address_url.h"
#include "node/bootstrap/known_nodes.h"

namespace rutile::server {

Membership::Membership(OwnCluster own, Deps deps)
    : own_(std::move(own)), deps_(std::move(deps)), members_(own_.cluster.members) {}

std::set<std::string> Membership::Seeds(const ServerOptions& options) const {
  std::set<std::string> seeds;
  for (const placement::Member& member : own_.cluster.members) seeds.insert(member.address);
  for (const std::string& address : SplitAddressList(options.join)) seeds.insert(address);
  seeds.erase(options.advertise);
  return seeds;
}

std::vector<std::string> Membership::Addresses() const {
  std::vector<std::string> addresses;
  MutexLock lock(mutex_);
  addresses.reserve(members_.size());
  for (const placement::Member& member : members_) addresses.push_back(member.address);
  return addresses;
}

void Membership::Update(const std::vector<placement::Member>& members) {
  {
    MutexLock lock(mutex_);
    members_ = members;
  }
  deps_.executor.Post([this, members] {
    if (is_removed_) return;
    const Status saved = node::SaveKnownNodes(deps_.files, {.nodes = members});
    if (saved.ok()) return;
    RUTILE_LOG(deps_.logger, kWarn, "could not write the list of members to the file NODES",
               {"error", saved.ToString()});
  });
}

std::function<void()> Membership::RemovalCallback() {
  return [this] { deps_.executor.Post([this] { RecordRemoval(); }); };
}

void Membership::RecordRemoval() {
  if (is_removed_.exchange(true)) return;
  const Status saved = node::SaveKnownNodes(deps_.files, {.is_removed = true});
  RUTILE_LOG(deps_.logger, kWarn,
             "this node was removed from the cluster and stops; its data directory is not needed "
             "any more",
             {"node", own_.identity.name}, {"directory", deps_.data_path},
             {"written_down", saved.ToString()});
  deps_.on_removed();
}

}  // namespace rutile::server
