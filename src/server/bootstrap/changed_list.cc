#include "server/bootstrap/changed_list.h"

#include <string>

#include "codec/crc64.h"

namespace rutile::server {
namespace {

// Missing if the node never had a token, or was last started by an earlier release.
constexpr const char* kClusterTokenFile = "CLUSTER_TOKEN";

std::string ClusterTokenChecksum(const ServerOptions& options) {
  return std::to_string(codec::Crc64(options.cluster_token));
}

}  // namespace

bool ListsKnownCluster(FileSystem& files, const node::ClusterSpec& listed,
                       const node::Identity& identity, const node::KnownNodes& known,
                       const ServerOptions& options) {
  if (listed.api != identity.api || options.name != identity.name) return false;
  bool has_known_peer = false;
  bool has_moved = false;
  for (const placement::Member& node : known.nodes) {
    const placement::Member* entry = listed.Find(node.name);
    if (entry == nullptr) continue;
    has_known_peer = has_known_peer || node.store != identity.store;
    has_moved = has_moved || entry->address != node.address;
  }
  if (!has_known_peer) return false;
  const Result<std::string> saved = files.ReadAll(kClusterTokenFile);
  if (saved.ok()) return saved.value() == ClusterTokenChecksum(options);
  // If no address has changed, the token must be what makes the list differ.
  return has_moved || options.cluster_token.empty();
}

Status SaveClusterToken(FileSystem& files, const ServerOptions& options) {
  if (options.cluster.empty()) return {};
  const std::string checksum = ClusterTokenChecksum(options);
  const Result<std::string> saved = files.ReadAll(kClusterTokenFile);
  if (saved.ok() ? saved.value() == checksum : options.cluster_token.empty()) return {};
  return WriteFileAtomically(files, ".", kClusterTokenFile, checksum);
}

}  // namespace rutile::server
