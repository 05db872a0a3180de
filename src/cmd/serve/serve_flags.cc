#include "cmd/serve/serve_flags.h"

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <map>
#include <utility>

#include "base/host_port.h"
#include "cmd/address_url.h"
#include "cmd/flag_units.h"
#include "config/setting_range.h"
#include "env/posix/cpu_limit.h"
#include "env/posix/memory_limit.h"
#include "server/bootstrap/own_cluster.h"

namespace rutile::cmd {
namespace {

Result<LogLevel> ParseLevel(const std::string& name) {
  for (const LogLevel level :
       {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn, LogLevel::kError}) {
    const auto upper = [](unsigned char c) { return std::toupper(c); };
    if (std::ranges::equal(ToString(level), name, {}, upper, upper)) return level;
  }
  return Status(Code::kInvalidArgument,
                "--log-level " + name + ": the levels are debug, info, warn and error");
}

// Derives the tick, the lease and the period in which followers reject votes from the election
// timeout, which is the only one of them that an operator sets.
void SetRaftTimeouts(std::int64_t election_timeout_ms, store::ReplicaOptions* replica) {
  replica->tick = Milliseconds(election_timeout_ms) / replica->election_ticks;
  replica->vote_refusal = Milliseconds(election_timeout_ms) * 9 / 10;
  replica->lease = Milliseconds(election_timeout_ms) * 8 / 10;
}

// The largest write must fit alongside other writes, or it would be rejected forever.
std::size_t MinLogMemory(const store::ReplicaOptions& replica) {
  return 4 * replica.max_entry_bytes;
}

Status CheckLogMemory(const store::ReplicaOptions& replica) {
  const std::size_t minimum = MinLogMemory(replica);
  if (replica.log_memory_bytes >= minimum) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format(
          "--log-memory-bytes {}: must be at least four times --max-entry-bytes, that is {}",
          replica.log_memory_bytes, minimum));
}

// Checks the syntax of an address before anything is created on disk. An empty address selects the
// default.
Status CheckAddress(const char* flag, const std::string& address) {
  if (address.empty()) return {};
  return ParseHostPort(address).status().WithContext(flag);
}

Status ReplaceAddressUrls(server::ServerOptions* server) {
  for (const auto& [flag, list] :
       {std::pair("--listen", &server->listen), std::pair("--advertise", &server->advertise),
        std::pair("--status-listen", &server->status_listen), std::pair("--join", &server->join),
        std::pair("--cluster", &server->cluster)}) {
    if (server->tls.empty()) RUTILE_RETURN_IF_ERROR(RejectHttps(flag, *list, "--tls-cert"));
    RUTILE_RETURN_IF_ERROR(RejectUrlPaths(flag, *list));
    *list = ReplaceUrls(*list);
  }
  return {};
}

// Returns true for an address that binds all interfaces or any port, which other hosts cannot dial.
bool IsWildcard(const HostPort& address) {
  const std::string& host = address.host;
  return host == "0.0.0.0" || host == "::" || host == "*" || host == "0" || address.port == 0;
}

Status CheckAdvertised(const std::string& flag, const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const HostPort parsed, ParseHostPort(address));
  if (IsWildcard(parsed)) {
    return Status(Code::kInvalidArgument,
                  flag + " " + address +
                      ": clients and peers cannot dial a wildcard address; give a host and port at "
                      "which they can reach this node");
  }
  return {};
}

// Fills in the default listen and advertise addresses, and checks that the advertised ones can be
// dialed. `cluster` is null for a standalone node.
Status CompleteAddresses(const node::ClusterSpec* cluster, server::ServerOptions* server) {
  if (!server->advertise.empty()) {
    RUTILE_RETURN_IF_ERROR(CheckAddress("--advertise", server->advertise));
    RUTILE_RETURN_IF_ERROR(CheckAdvertised("--advertise", server->advertise));
  }
  if (cluster == nullptr) {
    if (server->listen.empty()) server->listen = "127.0.0.1:20160";
    if (!server->advertise.empty()) return {};
    RUTILE_ASSIGN_OR_RETURN(const HostPort listen, ParseHostPort(server->listen));
    if (IsWildcard(listen)) {
      return Status(Code::kInvalidArgument,
                    "--listen " + server->listen +
                        ": clients cannot dial a wildcard address; give the address at which they "
                        "can reach this node with --advertise host:port");
    }
    server->advertise = server->listen;
    return {};
  }
  for (const placement::Member& member : cluster->members) {
    RUTILE_RETURN_IF_ERROR(CheckAdvertised("--cluster " + member.name + " =", member.address));
  }
  const std::string& listed = cluster->Find(server->name)->address;
  if (!server->advertise.empty() && server->advertise != listed) {
    return Status(Code::kInvalidArgument, "--advertise " + server->advertise +
                                              ": --cluster lists this node at " + listed +
                                              ", which is what clients and peers dial");
  }
  server->advertise = listed;
  if (server->listen.empty()) server->listen = listed;
  return {};
}

// The client port and the status port must differ.
Status CheckPorts(const server::ServerOptions& server) {
  if (server.listen.empty() || server.listen != server.status_listen) return {};
  return Status(Code::kInvalidArgument,
                "--status-listen " + server.status_listen +
                    ": --listen already uses this address; give another port");
}

Status ParseLoggingAndAccessControl(ServeFlags* flags) {
  server::ServerOptions& server = flags->server;
  RUTILE_ASSIGN_OR_RETURN(server.log_level, ParseLevel(flags->log_level));
  server.slow_request = Milliseconds(flags->slow_request_ms);
  const std::map<std::string, rpc::AccessControl> modes = {{"off", rpc::AccessControl::kOff},
                                                           {"audit", rpc::AccessControl::kAudit},
                                                           {"on", rpc::AccessControl::kOn}};
  const std::string flag_text = "--access-control " + flags->access_control;
  const auto mode = modes.find(flags->access_control);
  if (mode == modes.end()) {
    return Status(Code::kInvalidArgument, flag_text + ": the modes are off, audit and on");
  }
  server.access_control = mode->second;
  if (mode->second == rpc::AccessControl::kOff || !server.secret_file.empty()) return {};
  return Status(Code::kInvalidArgument, flag_text +
                                            ": nodes authenticate each other with a shared secret; "
                                            "give every node the same --secret-file");
}

// Scales the memory defaults to the machine, so that a node also runs with little memory. The block
// cache and coprocessor queries get a quarter each, the Raft log at most a quarter, and the six
// memtables together at most a fifth. The rest is for connections and the OS page cache.
void SetMemoryDefaults(std::uint64_t memory, server::ServerOptions* server) {
  server->block_cache_bytes = memory / 4;
  server->query_memory_bytes = memory / 4;
  server->feed_memory_bytes = std::min(server->feed_memory_bytes, memory / 16);
  server->max_write_buffer_bytes = memory / 32;
  server->replica.log_memory_bytes = std::min(server->replica.log_memory_bytes, memory / 4);
}

// Registers an option for a setting that can change while the node runs.
template <class T>
CLI::Option* AddLive(CLI::App* serve, const char* name, Live<T>* setting, const char* help) {
  return serve
      ->add_option_function<T>(
          name, [setting](const T& value) { *setting = value; }, help)
      ->default_str(std::to_string(setting->get()));
}

void AddLimits(CLI::App* serve, server::ServerOptions* server) {
  SetMemoryDefaults(posix::MemoryLimit(), server);
  serve
      ->add_option("--block-cache-bytes", server->block_cache_bytes,
                   "Size of the storage engine's block cache (default: a quarter of the memory)")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  AddLive(serve, "--max-key-bytes", &server->raw.max_key_bytes, "Maximum size of a key")
      ->check(CLI::NonNegativeNumber);
  AddLive(serve, "--max-value-bytes", &server->raw.max_value_bytes, "Maximum size of a value")
      ->check(CLI::NonNegativeNumber);
  serve
      ->add_option("--max-entry-bytes", server->replica.max_entry_bytes,
                   "Maximum size of a Raft log entry, which limits how much one request can write")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  serve
      ->add_option("--log-memory-bytes", server->replica.log_memory_bytes,
                   "Memory limit for the Raft log entries of all regions (default: 256 MiB or a "
                   "quarter of the memory, whichever is less)")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  serve
      ->add_option(
          "--log-streams", server->log_streams,
          "Number of Raft log streams over which regions are distributed. Each has its own thread "
          "and directory (wal, wal.1, ...), which a symlink or mount can put on a separate disk")
      ->check(CLI::Range(1, 16))
      ->capture_default_str();
  serve
      ->add_option("--log-compress-from-bytes", server->log.compress_from_bytes,
                   "Compress a region's batch of Raft log entries if it is at least this large; 0 "
                   "disables compression")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  AddLive(serve, "--max-scan-limit", &server->raw.max_scan_limit,
          "Maximum number of pairs that one scan request may ask for")
      ->check(CLI::NonNegativeNumber);
  serve
      ->add_option("--memory-locks-bytes", server->memory_locks_bytes,
                   "Memory limit per region for in-memory pessimistic locks on the leader. Locks "
                   "beyond it are written through Raft; 0 disables in-memory locks")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  serve
      ->add_option("--region-bytes", server->region_bytes,
                   "Target region size. A region that reaches 1.5 times this size is split; 0 "
                   "disables automatic splits and merges")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  serve
      ->add_option("--disk-reserve-bytes", server->replica.disk_reserve_bytes,
                   "Disk space reserved for flushes and compactions. Writes that add data are "
                   "rejected while less is free")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
}

void AddGcOptions(CLI::App& serve, ServeFlags& flags) {
  serve
      .add_option("--gc-interval-ms", flags.gc_interval_ms,
                  "Interval at which this node advances the GC safe point while it is the "
                  "placement leader; 0 disables GC rounds on this node")
      ->capture_default_str();
  serve
      .add_option("--gc-life-ms", flags.gc_life_ms,
                  "GC life time: how long old MVCC versions are kept. Transactions that run longer "
                  "must be retried")
      ->capture_default_str();
}

void AddTlsOptions(CLI::App& serve, client::TlsFiles& tls) {
  serve.add_option(
      "--tls-cert", tls.cert,
      "This node's certificate chain (PEM); enables TLS for client and peer connections");
  serve.add_option("--tls-key", tls.key, "Private key (PEM) of this node's certificate");
  serve.add_option("--tls-ca", tls.ca,
                   "CA certificates (PEM) for verifying clients and peers; enables mutual TLS");
}

void AddClusterOptions(CLI::App& serve, ServeFlags& flags) {
  server::ServerOptions& server = flags.server;
  serve.add_option(
      "--cluster", server.cluster,
      "Initial members of the cluster as name=host:port,... (default: a single-node cluster)");
  serve.add_option("--join", server.join,
                   "Join an existing cluster through the node at this host:port. The cluster "
                   "assigns a name unless --name is given, and rebalances data onto this node");
  serve.add_option("--zone", server.zone,
                   "Failure domain of this node, such as a rack or an availability zone. A "
                   "region's replicas are placed in different zones where possible");
  serve.add_option("--cluster-token", server.cluster_token,
                   "Token that distinguishes clusters with the same --cluster list");
  serve
      .add_option("--replicas", server.replicas,
                  "Replicas per region in a new cluster, initially on the first nodes by name "
                  "(default: the number of nodes in --cluster, but at least 3). Use `rutile node "
                  "replicas` to change it later")
      ->check(CLI::PositiveNumber);
  flags.api =
      serve
          .add_option("--api-version", flags.api_version,
                      "API version, fixed when the cluster is created: v1 (keys are arbitrary "
                      "bytes) or v2 (keyspaces, with separate raw and transactional keys)")
          ->capture_default_str();
  serve
      .add_option("--merge-after-seconds", flags.merge_after_seconds,
                  "Time after a split before small adjacent regions may merge; 0 disables merging")
      ->capture_default_str();
  serve
      .add_option("--replace-after-seconds", flags.replace_after_seconds,
                  "Time after which an unreachable node is considered down and its regions are "
                  "re-replicated to other nodes")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  serve
      .add_option("--cluster-version", server.cluster_version,
                  "Highest cluster version that this node allows. Hold it at the previous version "
                  "during an upgrade to keep a downgrade possible")
      ->check(CLI::Range(placement::cluster_version::kFirst, placement::cluster_version::kNewest))
      ->capture_default_str();
}

void AddSecurityOptions(CLI::App& serve, ServeFlags& flags) {
  serve
      .add_option("--access-control", flags.access_control,
                  "Access control mode: off (every client has full access), on (enforce the roles "
                  "from `rutile access`) or audit (only log requests that would be denied)")
      ->capture_default_str();
  serve.add_option("--secret-file", flags.server.secret_file,
                   "File with the shared secret by which nodes authenticate each other. It must be "
                   "the same on all nodes and grants full access");
  serve.add_option(
      "--audit-log", flags.server.audit_log,
      "File for the audit log of denied and administrative requests (default: the node's log)");
  serve.add_option("--encryption-key-file", flags.server.encryption_key_file,
                   "File with the master keys for encryption at rest, which must be enabled at the "
                   "node's first start. Add a new key as the first line to rotate");
  serve.add_option("--external-storage", flags.server.external_storage,
                   "Comma-separated locations that BR may back up to and restore from: absolute "
                   "directories, s3://BUCKET[/PREFIX], and S3 endpoints as "
                   "http[s]://HOST[:PORT][/BUCKET[/PREFIX]] (default: none)");
}

void AddExperimentalOptions(CLI::App* serve, server::ServerOptions& server) {
  serve
      ->add_option("--quiet-groups,--hibernate-regions", server.replica.hibernate_regions,
                   "Hibernate idle regions, so that store heartbeats replace their Raft heartbeats")
      ->capture_default_str()
      ->group(kExperimentalGroup);
  serve
      ->add_option("--apply-before-durable", server.replica.apply_before_durable,
                   "Let a leader apply committed entries before it has persisted them itself")
      ->capture_default_str()
      ->group(kExperimentalGroup);
  serve
      ->add_option(
          "--kept-log-entries", server.replica.kept_log_entries,
          "Send a snapshot instead of the log to a replica that lags by more entries than this")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str()
      ->group(kExperimentalGroup);
  serve
      ->add_option("--feed-memory-bytes", server.feed_memory_bytes,
                   "Memory limit for changes that wait for their consumers; above it, the slowest "
                   "consumer is disconnected (default: 256 MiB, at most 1/16 of the memory)")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str()
      ->group(kExperimentalGroup);
  serve
      ->add_option("--query-memory-bytes", server.query_memory_bytes,
                   "Memory limit for all coprocessor queries (default: a quarter of the memory)")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str()
      ->group(kExperimentalGroup);
  server.cpus = posix::CpuLimit();
  serve
      ->add_option(
          "--processors,--cpus", server.cpus,
          "Number of CPUs to size the thread pools for (default: those of the machine or cgroup)")
      ->check(CLI::PositiveNumber)
      ->capture_default_str()
      ->group(kExperimentalGroup);
}

void AddRangesToHelp(CLI::App* serve) {
  const std::uint64_t memory = posix::MemoryLimit();
  for (CLI::Option* option : serve->get_options()) {
    const auto range = server::FindSettingRange(option->get_single_name(), memory);
    if (!range) continue;
    const auto format = [unit = UnitOfFlag(range->name)](std::uint64_t number) {
      return unit ? FormatFlagNumber(*unit, std::to_string(number)) : std::to_string(number);
    };
    option->description(fmt::format("{}. Range: {}{} to {}", option->get_description(),
                                    range->allows_zero ? "0 or " : "", format(range->min),
                                    format(range->max)));
  }
}

}  // namespace

void AddSettings(CLI::App* serve, ServeFlags* flags) {
  flags->server.name = "n1";
  flags->server.data = "rutile-data";
  server::ServerOptions& server = flags->server;
  flags->name =
      serve->add_option("--name", server.name, "Name of this node")->capture_default_str();
  serve->add_option("--listen", server.listen,
                    "Address (host:port) to listen on for clients and peers (default: the "
                    "advertised address with --cluster or --join, otherwise 127.0.0.1:20160)");
  serve->add_option("--advertise", server.advertise,
                    "Address (host:port) at which clients and peers reach this node (default: its "
                    "address in --cluster, or --listen, or with --join the local address that "
                    "reaches the cluster, with port 20160)");
  serve->add_option("--status-listen", server.status_listen,
                    "Address (host:port) of the HTTP console and metrics (default: disabled)");
  serve->add_option("--data", server.data, "Data directory")->capture_default_str();
  AddClusterOptions(*serve, *flags);
  AddTlsOptions(*serve, server.tls);
  AddSecurityOptions(*serve, *flags);
  serve
      ->add_option("--log-level", flags->log_level,
                   "Level of the node's text log: debug, info, warn or error")
      ->capture_default_str();
  serve
      ->add_option("--slow-request-ms", flags->slow_request_ms,
                   "Log requests that take longer than this, with the time of each stage; 0 "
                   "disables the slow log")
      ->capture_default_str();
  serve
      ->add_option("--election-timeout-ms", flags->election_timeout_ms,
                   "Raft election timeout, which also determines the heartbeat interval and the "
                   "leader lease")
      ->capture_default_str();
  serve
      ->add_option("--lease-reads", server.replica.lease_reads,
                   "Serve reads under the leader lease; if false, every read confirms leadership "
                   "with a quorum")
      ->capture_default_str();
  serve
      ->add_option("--late-log-ms,--slow-log-write-ms", flags->late_log_ms,
                   "Transfer leaders away when a Raft log write stalls for this long; 0 disables "
                   "this and stalled-disk detection")
      ->capture_default_str();
  AddGcOptions(*serve, *flags);
  AddLimits(serve, &server);
  flags->log_memory = serve->get_option("--log-memory-bytes");
  AddLive(serve, "--allow-empty-values", &server.raw.allow_empty_values,
          "Accept raw writes with an empty value");
  AddLive(serve, "--raw-history", &server.raw.keeps_history,
          "Keep the changes of raw keys for the GC life time, so that change feeds can resume and "
          "log backups include them; each raw write then needs a timestamp");
  AddExperimentalOptions(serve, server);
  AddRangesToHelp(serve);
}

Status CompleteServerOptions(ServeFlags* flags) {
  RUTILE_RETURN_IF_ERROR(ParseLoggingAndAccessControl(flags));
  SetRaftTimeouts(flags->election_timeout_ms, &flags->server.replica);
  if (Result<codec::ApiVersion> api = codec::ParseApiVersion(flags->api_version); api.ok()) {
    flags->server.api = api.value();
  } else {
    return api.status().WithContext("--api-version");
  }
  flags->server.replica.slow_log_threshold = Milliseconds(flags->late_log_ms);
  flags->server.replace_after = Seconds(flags->replace_after_seconds);
  flags->server.merge_after = Seconds(flags->merge_after_seconds);
  server::ServerOptions& server = flags->server;
  server.gc_interval = Milliseconds(flags->gc_interval_ms);
  server.gc_life_time = Milliseconds(flags->gc_life_ms);
  if (flags->log_memory->empty()) {
    server.replica.log_memory_bytes =
        std::max(server.replica.log_memory_bytes, MinLogMemory(server.replica));
  }
  RUTILE_RETURN_IF_ERROR(CheckLogMemory(server.replica));
  if (server.data.empty()) return Status(Code::kInvalidArgument, "--data: no directory given");
  RUTILE_RETURN_IF_ERROR(ReplaceAddressUrls(&server));
  RUTILE_RETURN_IF_ERROR(CheckAddress("--listen", server.listen));
  RUTILE_RETURN_IF_ERROR(CheckAddress("--status-listen", server.status_listen));
  RUTILE_RETURN_IF_ERROR(CheckPorts(server));
  server.is_api_given = !flags->api->empty();
  if (!server.join.empty() && !server.cluster.empty()) {
    return Status(Code::kInvalidArgument,
                  "--join cannot be combined with --cluster, which creates a new cluster; a "
                  "joining node needs no member list");
  }
  RUTILE_RETURN_IF_ERROR(CheckAddress("--join", server.join));
  if (!server.join.empty() || (server.cluster.empty() && server::HasKnownPeers(server.data))) {
    if (flags->name->empty()) server.name.clear();
    if (server.advertise.empty()) return {};
    RUTILE_RETURN_IF_ERROR(CheckAddress("--advertise", server.advertise));
    return CheckAdvertised("--advertise", server.advertise);
  }
  if (server.cluster.empty()) return CompleteAddresses(nullptr, &server);
  RUTILE_ASSIGN_OR_RETURN(
      const node::ClusterSpec cluster,
      node::ClusterSpec::Parse(server.cluster, server.cluster_token, server.replicas, server.api));
  if (cluster.Find(server.name) == nullptr) {
    return Status(Code::kInvalidArgument,
                  "--name " + server.name + ": --cluster has no node of that name");
  }
  return CompleteAddresses(&cluster, &server);
}

}  // namespace rutile::cmd
