#include "server/bootstrap/directory_check.h"

#include <algorithm>
#include <set>

#include "base/printable.h"
#include "config/address_url.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "node/bootstrap/founding_record.h"
#include "node/bootstrap/known_nodes.h"
#include "node/bootstrap/run_registry.h"
#include "server/bootstrap/identify_client.h"

namespace rutile::server {
namespace {

// A witness is a node that is asked what it knows about this store.
constexpr std::size_t kMaxWitnesses = 32;
// A running store sends a heartbeat to all others once a second, so it counts as stopped after this
// long without one.
constexpr Duration kOriginalStoppedAfter = Seconds(3);
// A heartbeat that a store sent just before it stopped arrives within this time.
constexpr Duration kReportInFlight = Milliseconds(500);
constexpr Duration kWitnessPoll = Milliseconds(300);

Status CloneError(const node::Identity& identity, const std::string& address) {
  return Status(Code::kFailedPrecondition,
                "node " + identity.name + " (store " + ToString(identity.store) +
                    ") is already running at " + address +
                    ", and this data directory is a copy of it. Two copies must never run. To add "
                    "this machine as a new node, empty its data directory and start it with "
                    "--join and a name of its own. To move the node, stop the original first and "
                    "copy the directory again");
}

// Returns the addresses at which this store or its peers may be running.
std::set<std::string> WitnessAddresses(FileSystem& files, const node::Identity& identity,
                                       const ServerOptions& options) {
  std::set<std::string> addresses;
  for (const std::string& address : SplitAddressList(options.join)) addresses.insert(address);
  const Result<node::ClusterSpec> listed = node::ClusterSpec::Parse(options.cluster, "");
  if (listed.ok()) {
    for (const placement::Member& member : listed.value().members) addresses.insert(member.address);
  }
  const Result<node::KnownNodes> known = node::LoadKnownNodes(files);
  if (!known.ok()) return addresses;
  for (const placement::Member& member : known.value().nodes) {
    if (member.store == identity.store || addresses.size() < kMaxWitnesses) {
      addresses.insert(member.address);
    }
  }
  return addresses;
}

Status CheckWithWitnesses(const ClusterFinder& finder, const ServerOptions& options,
                          const node::Identity& identity, const node::RunHistory& history) {
  const std::set<std::string> addresses = WitnessAddresses(finder.files, identity, options);
  IdentifyClient client(finder.connect);
  IdentifyRequest request;
  request.set_store_id(identity.store.value());
  const Instant began = finder.clock.Now();
  while (true) {
    const Duration waited = finder.clock.Now() - began;
    Status stale;
    bool may_be_running = false;
    for (const auto& [address, reply] : client.Ask(addresses, request)) {
      if (!reply.ok() || reply.value().cluster_id() != identity.cluster.value()) continue;
      const IdentifyResponse& witness = reply.value();
      if (witness.store_id() == identity.store.value()) return CloneError(identity, address);
      if (!history.Covers({.run = witness.last_run(), .sequence = witness.last_sequence()})) {
        stale = StaleCopyError(identity, witness.name());
      }
      // The original may be unreachable from this machine. So before the node moves to a new
      // address, it checks whether the others still receive heartbeats from the old one.
      const auto known = std::ranges::find(witness.nodes(), request.store_id(),
                                           [](const KnownNode& node) { return node.store_id(); });
      const bool moves = known != witness.nodes().end() && !options.advertise.empty() &&
                         known->address() != options.advertise;
      if (!moves || !witness.has_silent_ms()) continue;
      const Duration heartbeat_age = Milliseconds(static_cast<std::int64_t>(witness.silent_ms()));
      if (heartbeat_age + kReportInFlight < waited) return CloneError(identity, known->address());
      may_be_running = may_be_running || heartbeat_age < kOriginalStoppedAfter;
    }
    if (!stale.ok() || !may_be_running) return stale;
    if (!finder.pause(kWitnessPoll)) {
      return Status(Code::kUnavailable, "the node was stopped before it had started");
    }
  }
}

// For a directory that has lost its IDENTITY: sets the cluster's id in `spec`, and the store id of
// node `name`, to those that its other files record.
void RecoverIds(FileSystem& files, const std::string& name, node::ClusterSpec* spec) {
  const Result<node::FoundingRecord> origin = node::LoadFoundingRecord(files);
  if (origin.ok() && !origin.value().cluster.IsZero()) spec->id = origin.value().cluster;
  const Result<node::RunRecord> runs = node::LoadRunRecord(files);
  if (!runs.ok()) return;
  spec->id = runs.value().cluster;
  for (placement::Member& member : spec->members) {
    if (member.name == name && runs.value().name == name) member.store = runs.value().store;
  }
}

}  // namespace

Status CheckDataDirectory(const ClusterFinder& finder, const ServerOptions& options) {
  const Result<node::Identity> identity = node::LoadIdentity(finder.files);
  if (node::HasRunRecord(finder.files) && node::CheckIsEmpty(finder.files).ok()) {
    if (identity.ok()) {
      return Status(Code::kFailedPrecondition,
                    "the data directory has the IDENTITY of node " + identity.value().name +
                        ", but its log and data (wal/, kv/) are gone. If they are on other "
                        "volumes, mount those. If they are lost, empty the whole directory and "
                        "start the node again");
    }
    if (identity.status().code() == Code::kNotFound) {
      // The directory was emptied except for these files. It must not be mistaken for the old one.
      RUTILE_RETURN_IF_ERROR(node::RemoveFoundingRecord(finder.files));
      return node::RemoveRunRecord(finder.files);
    }
  }
  if (!identity.ok()) return {};  // FindOwnCluster() handles this case.
  RUTILE_ASSIGN_OR_RETURN(
      const node::RunRecord record,
      node::LoadOrBeginRunRecord(finder.files, identity.value(), finder.clock.WallMillis()));
  return CheckWithWitnesses(finder, options, identity.value(), record.history);
}

Status StaleCopyError(const node::Identity& identity, const std::string& witness) {
  return Status(Code::kFailedPrecondition,
                "the data directory is a stale copy of node " + identity.name + " (store " +
                    ToString(identity.store) + "): node " + Printable(witness) +
                    " has seen a later state of it, so it may lack acknowledged writes and must "
                    "not vote. Start the node on its latest directory, or empty this one and start "
                    "the node again: it then gets its data from the others. Only if no newer data "
                    "exist, use --accept-stale-copy");
}

Result<node::Identity> RestoreIdentity(const ServerOptions& options) {
  posix::PosixFileSystem files(options.data);
  RUTILE_ASSIGN_OR_RETURN(const auto lock, files.Lock("LOCK"));
  Result<node::ClusterSpec> cluster =
      options.cluster.empty()
          ? node::ClusterSpec::Single(options.name, options.advertise,
                                      std::to_string(posix::RandomSeed()), options.api)
          : node::ClusterSpec::Parse(options.cluster, options.cluster_token, options.replicas,
                                     options.api);
  if (!cluster.ok()) return cluster.status();
  // Only the identities of the initial nodes can be derived from their options.
  const Result<node::KnownNodes> known = node::LoadKnownNodes(files);
  if (known.ok() && options.cluster.empty() && known.value().nodes.size() > 1) {
    return Status(Code::kFailedPrecondition,
                  "the data directory belongs to one of several nodes; pass the --cluster list "
                  "that it was first started with. If it had none, remove the node (`rutile node "
                  "remove`) and join with an empty directory");
  }
  RecoverIds(files, options.name, &cluster.value());
  return node::RestoreIdentity(files, cluster.value(), options.name);
}

Result<node::Identity> AcceptStaleCopy(const ServerOptions& options) {
  posix::PosixFileSystem files(options.data);
  RUTILE_ASSIGN_OR_RETURN(const auto lock, files.Lock("LOCK"));
  RUTILE_ASSIGN_OR_RETURN(node::Identity identity, node::LoadIdentity(files));
  const std::uint64_t now_ms = posix::PosixClock().WallMillis();
  RUTILE_ASSIGN_OR_RETURN(node::RunRecord record,
                          node::LoadOrBeginRunRecord(files, identity, now_ms));
  record.history = node::RunHistory::CoveringAllBefore(now_ms);
  // Every history covers sequence zero, and the store ids stay in use.
  for (auto& [store, mark] : record.peers) mark.sequence = 0;
  RUTILE_RETURN_IF_ERROR(node::SaveRunRecord(files, record));
  return identity;
}

}  // namespace rutile::server
