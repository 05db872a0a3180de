#include "server/bootstrap/loopback_check.h"

#include <algorithm>
#include <string>

#include "base/host_port.h"
#include "config/address_url.h"
#include "env/posix/posix_files.h"
#include "node/bootstrap/cluster_spec.h"
#include "node/bootstrap/known_nodes.h"
#include "transport/h2/listen_address.h"

namespace rutile::server {
namespace {

enum class UnknownNames { kAreRemote, kAreIgnored };

// Returns the address of a node on another machine, if there is one.
std::optional<std::string> FindRemotePeer(const ServerOptions& options,
                                          const std::vector<placement::Member>& members,
                                          UnknownNames unknown) {
  const auto is_remote = [&](const std::string& address) {
    if (address.empty() || address == options.advertise) return false;
    const Result<transport::ResolvedHost> host = transport::ResolveHost(address);
    return host.ok() ? !host.value().is_local : unknown == UnknownNames::kAreRemote;
  };
  for (const std::string& address : SplitAddressList(options.join)) {
    if (is_remote(address)) return address;
  }
  for (const placement::Member& member : members) {
    if (member.name != options.name && is_remote(member.address)) return member.address;
  }
  return std::nullopt;
}

// Describes the node that advertises a literal loopback address, this one before others, and says
// what to do.
std::optional<Problem> FindAdvertisedLoopback(const ServerOptions& options,
                                              const std::vector<placement::Member>& members,
                                              UnknownNames unknown) {
  placement::Member node{.name = options.name, .address = options.advertise};
  if (!transport::IsLoopback(node.address)) {
    const auto found = std::ranges::find_if(members, [&](const placement::Member& member) {
      return member.name != options.name && transport::IsLoopback(member.address);
    });
    if (found == members.end()) return std::nullopt;
    node = *found;
  }
  const std::optional<std::string> remote = FindRemotePeer(options, members, unknown);
  if (!remote) return std::nullopt;
  return Problem{
      .kind = "loopback_address",
      .severity = Problem::Severity::kWarning,
      .what = (node.name.empty() ? "this node" : "node " + node.name) +
              " advertises the loopback address " + node.address +
              ", but the cluster spans several machines (" + *remote + " is not on this one)",
      .action =
          "start it with an address that the other machines can reach, in --listen and in "
          "--advertise or --cluster"};
}

std::optional<Problem> FindLoopbackListener(const ServerOptions& options,
                                            const std::vector<placement::Member>& members) {
  if (options.listen.empty()) return std::nullopt;
  const Result<transport::ResolvedHost> listen = transport::ResolveHost(options.listen);
  if (!listen.ok() || !listen.value().is_loopback) return std::nullopt;
  std::string why;
  if (!options.advertise.empty()) {
    const Result<transport::ResolvedHost> advertised = transport::ResolveHost(options.advertise);
    if (!advertised.ok() || !advertised.value().is_loopback) {
      why = "other machines cannot reach it at " + options.advertise;
    }
  }
  if (why.empty()) {
    const auto remote = FindRemotePeer(options, members, UnknownNames::kAreRemote);
    if (!remote) return std::nullopt;
    why = "the node at " + *remote + " cannot reach it";
  }
  const bool is_name = !transport::IsLoopback(options.listen);
  const std::string port(SplitHostPort(options.listen).port);
  return Problem{.kind = "loopback_address",
                 .severity = Problem::Severity::kWarning,
                 .what = (options.name.empty() ? "this node" : "node " + options.name) +
                         " listens only on loopback (" + options.listen +
                         (is_name ? " resolves to " + listen.value().ip : "") + "), so " + why,
                 .action = "set --listen to this machine's network address or to 0.0.0.0:" + port +
                           (is_name ? ", or correct the name in /etc/hosts" : "")};
}

}  // namespace

std::optional<Problem> FindLoopbackProblem(const ServerOptions& options,
                                           const std::vector<placement::Member>& members) {
  if (auto problem = FindAdvertisedLoopback(options, members, UnknownNames::kAreRemote)) {
    return problem;
  }
  return FindLoopbackListener(options, members);
}

std::optional<Problem> FindLoopbackProblem(const ServerOptions& options) {
  if (!options.cluster.empty()) {
    const Result<node::ClusterSpec> cluster = node::ClusterSpec::Parse(options.cluster, "");
    if (cluster.ok()) return FindLoopbackProblem(options, cluster.value().members);
  }
  posix::PosixFileSystem files(options.data);
  const Result<node::KnownNodes> known = node::LoadKnownNodes(files);
  if (!known.ok() || known.value().nodes.size() < 2) return FindLoopbackProblem(options, {});
  return FindLoopbackProblem(options, known.value().nodes);
}

Status CheckJoinIsRoutable(const ServerOptions& options,
                           const std::vector<placement::Member>& members) {
  const std::optional<Problem> problem =
      FindAdvertisedLoopback(options, members, UnknownNames::kAreIgnored);
  if (!problem) return {};
  return Status(Code::kInvalidArgument,
                "--join " + options.join + ": " + problem->what + "; " + problem->action);
}

}  // namespace rutile::server
