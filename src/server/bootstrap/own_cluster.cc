#include "server/bootstrap/own_cluster.h"

#include <algorithm>
#include <utility>

#include "env/posix/posix_files.h"
#include "node/bootstrap/known_nodes.h"
#include "server/bootstrap/changed_list.h"
#include "server/bootstrap/directory_check.h"
#include "server/bootstrap/founding.h"
#include "server/bootstrap/joining.h"
#include "server/bootstrap/own_address.h"

namespace rutile::server {
namespace {

using node::Identity;
using node::KnownNodes;
using placement::Member;

bool HasOthers(const KnownNodes& known, StoreId self) {
  return known.nodes.size() > 1 || (known.nodes.size() == 1 && self != StoreId(1));
}

// Returns the cluster of a node that has been a member before, from its saved list of members.
Result<OwnCluster> FromKnownNodes(const Identity& identity, KnownNodes known,
                                  ServerOptions* options) {
  const auto self = std::ranges::find(known.nodes, identity.store, &Member::store);
  if (self == known.nodes.end()) {
    return Status(Code::kFailedPrecondition,
                  "the list of members in the data directory does not include this node; start it "
                  "with --join and the address of any other node");
  }
  if (!options->name.empty() && options->name != identity.name) {
    return Status(Code::kFailedPrecondition, "the data directory belongs to node " + identity.name +
                                                 ", this is " + options->name +
                                                 "; set --data to this node's directory");
  }
  options->name = identity.name;
  if (options->advertise.empty()) options->advertise = self->address;
  if (const auto listed = node::ClusterSpec::Parse(options->cluster, ""); listed.ok()) {
    // A listed address may be out of date, too. The address that a node reports itself overrides it
    // later.
    for (Member& node : known.nodes) {
      if (const Member* entry = listed.value().Find(node.name)) node.address = entry->address;
    }
  }
  // The cluster lists a store that is being replaced under a different name.
  self->name = identity.name;
  self->address = options->advertise;
  if (options->listen.empty()) options->listen = options->advertise;
  return OwnCluster{
      .cluster = node::ClusterSpec::Known(identity.cluster, identity.api, std::move(known.nodes)),
      .identity = identity};
}

// Returns whether the directory is that of a listed node which came back empty and joined under a
// new store id.
bool ReplacesFounder(const Identity& identity, const node::ClusterSpec& listed,
                     const ServerOptions& options) {
  return listed.members.size() > 1 && listed.id == identity.cluster &&
         options.name == identity.name && identity.store.value() >= placement::State::kFirstFreeId;
}

}  // namespace

bool HasKnownPeers(const std::string& data) {
  posix::PosixFileSystem files(data);
  const Result<KnownNodes> known = node::LoadKnownNodes(files);
  const Result<Identity> identity = node::LoadIdentity(files);
  return known.ok() && identity.ok() && HasOthers(known.value(), identity.value().store);
}

Result<OwnCluster> FindOwnCluster(const ClusterFinder& finder, ServerOptions* options) {
  Result<KnownNodes> known = node::LoadKnownNodes(finder.files);
  const Code code = known.status().code();
  if (!known.ok() && code != Code::kNotFound && options->join.empty()) return known.status();
  const Result<Identity> identity = node::LoadIdentity(finder.files);
  if (known.ok() && known.value().is_removed && identity.ok())
    return RemovedNodeError(identity.value());
  const bool has_others =
      known.ok() && identity.ok() && HasOthers(known.value(), identity.value().store);
  if (has_others) FollowListenAddress(finder.files, options);
  RUTILE_RETURN_IF_ERROR(CheckDataDirectory(finder, *options));
  if (!options->join.empty()) {
    Joiner joiner(finder, options);
    if (!identity.ok() && identity.status().code() != Code::kNotFound) return identity.status();
    if (!identity.ok()) return joiner.Begin();
    if (!has_others) return joiner.Resume(identity.value());
  }
  OwnCluster own;
  if (!options->cluster.empty()) {
    RUTILE_ASSIGN_OR_RETURN(own.cluster,
                            node::ClusterSpec::Parse(options->cluster, options->cluster_token,
                                                     options->replicas, options->api));
  } else if (has_others) {
    return FromKnownNodes(identity.value(), std::move(known).value(), options);
  } else {
    own.cluster = node::ClusterSpec::Single(options->name, options->advertise, "", options->api);
    own.cluster.replicas = options->replicas;  // Earlier releases left it out of the cluster id.
  }
  if (identity.status().code() == Code::kNotFound) {
    RUTILE_ASSIGN_OR_RETURN(options->join, FoundCluster(finder, *options, &own.cluster));
    if (!options->join.empty()) return Joiner(finder, options).Begin();
  } else if (identity.ok()) {
    RUTILE_RETURN_IF_ERROR(LoadFoundedClusterId(finder, identity.value(), &own.cluster));
    if (ReplacesFounder(identity.value(), own.cluster, *options)) {
      if (has_others) return FromKnownNodes(identity.value(), std::move(known).value(), options);
      for (const Member& member : own.cluster.members) {
        if (member.name == options->name) continue;
        options->join.append(options->join.empty() ? "" : ",").append(member.address);
      }
      return Joiner(finder, options).Resume(identity.value());
    }
  }
  Result<Identity> established = node::EstablishIdentity(finder.files, own.cluster, options->name);
  if (!established.ok() && has_others &&
      ListsKnownCluster(finder.files, own.cluster, identity.value(), known.value(), *options)) {
    return FromKnownNodes(identity.value(), std::move(known).value(), options);
  }
  RUTILE_ASSIGN_OR_RETURN(own.identity, std::move(established));
  return own;
}

}  // namespace rutile::server
