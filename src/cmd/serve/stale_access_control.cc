#include "cmd/serve/stale_access_control.h"

#include <signal.h>

#include <algorithm>
#include <string>
#include <vector>

#include "cmd/client_session.h"
#include "node/bootstrap/known_nodes.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::cmd {
namespace {

bool ReportsAccessControlDisabled(const Result<std::string>& reply) {
  GetSettingsResponse response;
  if (!reply.ok() || !response.ParseFromString(reply.value())) return false;
  // The node may know of a setting that it could not apply. An earlier release only has an error
  // then.
  if (response.has_cluster_access_control() ? response.cluster_access_control() == "on"
                                            : !response.error().empty())
    return false;
  for (const NodeSetting& setting : response.settings()) {
    if (setting.name() != "access-control") continue;
    // A node's own flag or file says nothing about the cluster.
    return setting.value() != "on" &&
           (setting.origin() == "default" || setting.origin() == "cluster");
  }
  return false;
}

bool AnyNodeReportsAccessControlDisabled(const std::vector<std::string>& addresses,
                                         const client::TlsFiles& tls) {
  const auto session = ClientSession::Open(
      {.endpoints = addresses.front(), .tls = tls, .allows_mixed_clusters = true});
  if (!session.ok()) return false;
  const std::vector<Result<std::string>> replies =
      session.value()->CallAll(addresses, "/rutile.Operator/GetSettings", "", Seconds(5));
  return std::ranges::any_of(replies, ReportsAccessControlDisabled);
}

}  // namespace

bool ClusterHasDisabledAccessControl(FileSystem& files, const client::TlsFiles& tls) {
  const Result<node::KnownNodes> known = node::LoadKnownNodes(files);
  if (!known.ok() || known.value().nodes.size() < 2) return false;
  std::vector<std::string> addresses;
  addresses.reserve(known.value().nodes.size());
  for (const placement::Member& node : known.value().nodes) addresses.push_back(node.address);

  // The client's thread inherits this signal mask. It may outlive the call and must not receive the
  // signals that the server waits for.
  sigset_t stop_signals = {};
  sigset_t before = {};
  sigemptyset(&stop_signals);
  for (const int signal : {SIGINT, SIGTERM}) sigaddset(&stop_signals, signal);
  pthread_sigmask(SIG_BLOCK, &stop_signals, &before);
  const bool is_disabled = AnyNodeReportsAccessControlDisabled(addresses, tls);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  return is_disabled;
}

}  // namespace rutile::cmd
