#include "cmd/serve/serve_flags.h"

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cctype>
#include <map>

#include "base/host_port.h"
#include "env/posix/cpu_limit.h"
#include "env/posix/memory_limit.h"
#include "server/bootstrap/own_cluster.h"
#include "server/settings/setting_range.h"

namespace rutile::cmd {
namespace {

Result<LogLevel> ParseLevel(const std::string& name) {
  for (const LogLevel level :
       {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn, LogLevel::kError}) {
    const auto upper = [](unsigned char c) { return std::toupper(c); };
    if (std::ranges::equal(ToString(level), name, {}, upper, upper)) return level;
  }
  return Status(Code::kInvalidArgument,
                "--log-level " + name + ": there are debug, info, warn and error");
}

// The lease and the time in which votes are refused follow from the election timeout, which is the
// one thing an operator has an opinion on.
void SetTimes(std::int64_t election_timeout_ms, store::ReplicaOptions* replica) {
  replica->tick = Milliseconds(election_timeout_ms) / replica->election_ticks;
  replica->vote_refusal = Milliseconds(election_timeout_ms) * 9 / 10;
  replica->lease = Milliseconds(election_timeout_ms) * 8 / 10;
}

// The largest write must find room beside others, or it would be refused for ever.
std::size_t LeastLogMemory(const store::ReplicaOptions& replica) {
  return 4 * replica.max_entry_bytes;
}

Status CheckLogMemory(const store::ReplicaOptions& replica) {
  const std::size_t least = LeastLogMemory(replica);
  if (replica.log_memory_bytes >= least) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format("--log-memory-bytes {}: at least four times --max-entry-bytes, which is {}",
                  replica.log_memory_bytes, least));
}

// Before anything is made on disk. Empty means that there is a default.
Status CheckAddress(const char* flag, const std::string& address) {
  if (address.empty()) return {};
  return ParseHostPort(address).status().WithContext(flag);
}

// An address to bind on every interface, or on any port, which nobody can dial from elsewhere.
bool IsWildcard(const HostPort& address) {
  const std::string& host = address.host;
  return host == "0.0.0.0" || host == "::" || host == "*" || host == "0" || address.port == 0;
}

Status CheckAdvertised(const std::string& flag, const std::string& address) {
  RUTILE_ASSIGN_OR_RETURN(const HostPort parts, ParseHostPort(address));
  if (IsWildcard(parts)) {
    return Status(Code::kInvalidArgument, flag + " " + address +
                                              ": clients and peers cannot dial that; name a host "
                                              "and port by which they reach this node");
  }
  return {};
}

// What clients and peers are told to dial must be something that they can.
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
                        ": clients cannot dial that; give the address by which they reach this "
                        "node with --advertise host:port");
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
                                              ": --cluster has this node at " + listed +
                                              ", which is what clients and peers dial");
  }
  server->advertise = listed;
  if (server->listen.empty()) server->listen = listed;
  return {};
}

// One port cannot serve both.
Status CheckPorts(const server::ServerOptions& server) {
  if (server.listen.empty() || server.listen != server.status_listen) return {};
  return Status(Code::kInvalidArgument, "--status-listen " + server.status_listen +
                                            ": --listen has this address; give another port");
}

Status SetWatchfulness(ServeFlags* flags) {
  server::ServerOptions& server = flags->server;
  RUTILE_ASSIGN_OR_RETURN(server.log_level, ParseLevel(flags->log_level));
  server.slow_request = Milliseconds(flags->slow_request_ms);
  const std::map<std::string, rpc::AccessControl> modes = {{"off", rpc::AccessControl::kOff},
                                                           {"audit", rpc::AccessControl::kAudit},
                                                           {"on", rpc::AccessControl::kOn}};
  const std::string said = "--access-control " + flags->access_control;
  const auto mode = modes.find(flags->access_control);
  if (mode == modes.end()) {
    return Status(Code::kInvalidArgument, said + ": there are off, audit and on");
  }
  server.access_control = mode->second;
  if (mode->second == rpc::AccessControl::kOff || !server.secret_file.empty()) return {};
  return Status(Code::kInvalidArgument,
                said + ": nodes know each other by a secret; give each the same --secret-file");
}

// So that a node lives where there is little. A quarter of the memory is for what is read, a
// quarter at most for the log, a fifth at most for writes that are not in files yet (six buffers).
// Queries may take another quarter.
// The rest is for connections, and for the system, which keeps files in memory, too.
void FitMemory(std::uint64_t memory, server::ServerOptions* server) {
  server->block_cache_bytes = memory / 4;
  server->query_memory_bytes = memory / 4;
  server->write_buffer_bytes = std::min(server->write_buffer_bytes, memory / 32);
  server->replica.log_memory_bytes = std::min(server->replica.log_memory_bytes, memory / 4);
}

// Reads into a setting that can change while the node runs.
template <class T>
CLI::Option* AddLive(CLI::App* serve, const char* name, Live<T>* setting, const char* help) {
  return serve
      ->add_option_function<T>(
          name, [setting](const T& value) { *setting = value; }, help)
      ->default_str(std::to_string(setting->get()));
}

void AddLimits(CLI::App* serve, server::ServerOptions* server) {
  FitMemory(posix::MemoryLimit(), server);
  serve
      ->add_option("--block-cache-bytes", server->block_cache_bytes,
                   "Of the key-value engine; a quarter of the memory if not given")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  AddLive(serve, "--max-key-bytes", &server->raw.max_key_bytes, "Longest key")
      ->check(CLI::NonNegativeNumber);
  AddLive(serve, "--max-value-bytes", &server->raw.max_value_bytes, "Longest value")
      ->check(CLI::NonNegativeNumber);
  serve
      ->add_option("--max-entry-bytes", server->replica.max_entry_bytes,
                   "Most that one request may write")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  serve
      ->add_option("--log-memory-bytes", server->replica.log_memory_bytes,
                   "What the log may hold in memory, of all regions together; less than 256 MiB "
                   "if not given and a quarter of the memory is less")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  serve
      ->add_option("--log-streams", server->log_streams,
                   "Streams of the log, each with a thread and a directory: wal, wal.1, ... Links "
                   "or mounts put them on disks of their own. Regions are spread over them")
      ->check(CLI::Range(1, 16))
      ->capture_default_str();
  serve
      ->add_option("--log-compress-from-bytes", server->log.compress_from_bytes,
                   "Entries of a region that are this large together are compressed; 0: none")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  AddLive(serve, "--max-scan-limit", &server->raw.max_scan_limit, "Most pairs of one scan")
      ->check(CLI::NonNegativeNumber);
  serve
      ->add_option(
          "--memory-locks-bytes", server->memory_locks_bytes,
          "Pessimistic locks of a region that its leader keeps in memory alone; what has no "
          "room goes through the log (0: all do)")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  serve
      ->add_option("--region-bytes", server->region_bytes,
                   "A region with half as much again is split into parts of about this size (0: it "
                   "is not)")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
  serve
      ->add_option("--disk-reserve-bytes", server->replica.disk_reserve_bytes,
                   "Writes that need space are refused while the disk has less left")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str();
}

void AddGarbageOptions(CLI::App& serve, ServeFlags& flags) {
  serve
      .add_option("--gc-interval-ms", flags.gc_interval_ms,
                  "How often it is decided how far old versions may be removed, by the node that "
                  "leads placement (0: this node does not)")
      ->capture_default_str();
  serve
      .add_option("--gc-life-ms", flags.gc_life_ms,
                  "For how long versions of transactional keys are kept that were overwritten")
      ->capture_default_str();
}

void AddTlsOptions(CLI::App& serve, client::TlsFiles& tls) {
  serve.add_option("--tls-cert", tls.cert,
                   "This node's certificate and what signs it (PEM): connections of clients and "
                   "between nodes are encrypted");
  serve.add_option("--tls-key", tls.key, "The key to it (PEM)");
  serve.add_option("--tls-ca", tls.ca,
                   "Who may sign the certificates of other nodes and of clients (PEM), who have to "
                   "show one then");
}

void AddClusterOptions(CLI::App& serve, ServeFlags& flags) {
  server::ServerOptions& server = flags.server;
  serve.add_option("--cluster", server.cluster,
                   "All nodes of the cluster: name=host:port,... (default: this node alone)");
  serve.add_option("--join", server.join,
                   "host:port of any node of a cluster that this one is to be in. It gets a name "
                   "there, unless it has one, and its share of the data");
  serve.add_option("--zone", server.zone,
                   "Where this node is. Replicas of a region are kept in different zones");
  serve.add_option("--cluster-token", server.cluster_token,
                   "Tells clusters with the same list apart");
  serve
      .add_option("--replicas", server.replicas,
                  "On how many nodes, the first by name, the keys begin (default: all)")
      ->check(CLI::PositiveNumber);
  flags.api =
      serve
          .add_option(
              "--api-version", flags.api_version,
              "Of the keys that the cluster holds, chosen when it begins: v1 (any bytes) or v2 "
              "(keyspaces, raw and transactional)")
          ->capture_default_str();
  serve
      .add_option("--merge-after-seconds", flags.merge_after_seconds,
                  "Small neighboring regions merge when neither was split for so long; 0: never")
      ->capture_default_str();
  serve
      .add_option("--replace-after-seconds", flags.replace_after_seconds,
                  "What a node has is made anew on others when it was silent for so long")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
  serve
      .add_option("--cluster-version", server.cluster_version,
                  "Highest version of the cluster that this node takes part in. A lower one keeps "
                  "the way back to an earlier program open")
      ->check(CLI::Range(placement::cluster_version::kFirst, placement::cluster_version::kNewest))
      ->capture_default_str();
}

void AddSecurityOptions(CLI::App& serve, ServeFlags& flags) {
  serve
      .add_option("--access-control", flags.access_control,
                  "off: who connects may do everything. on: users have the rights of their roles "
                  "(`rutile access`). audit: logs what would be refused")
      ->capture_default_str();
  serve.add_option("--secret-file", flags.server.secret_file,
                   "The secret by which nodes know each other, the same on all. Who has it may do "
                   "everything");
  serve.add_option("--audit-log", flags.server.audit_log,
                   "File for what is refused, and for administration (default: the node's log)");
  serve.add_option("--encryption-key-file", flags.server.encryption_key_file,
                   "Encrypts the data directory, from its first start on. A new first line in the "
                   "file rotates the key");
}

void AddExperiments(CLI::App* serve, server::ServerOptions& server) {
  serve
      ->add_option(
          "--quiet-groups", server.replica.quiet_groups,
          "Regions with nothing to do send nothing; one beat a pair of nodes watches over all")
      ->capture_default_str()
      ->group(kExperiments);
  serve
      ->add_option("--apply-before-durable", server.replica.apply_before_durable,
                   "A leader applies what a quorum has before its own disk has it")
      ->capture_default_str()
      ->group(kExperiments);
  serve
      ->add_option("--kept-log-entries", server.replica.kept_log_entries,
                   "A replica further behind than this is sent a snapshot instead of the log")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str()
      ->group(kExperiments);
  serve
      ->add_option("--query-memory-bytes", server.query_memory_bytes,
                   "Memory for all coprocessor queries; a quarter of the memory if not given")
      ->check(CLI::NonNegativeNumber)
      ->capture_default_str()
      ->group(kExperiments);
  server.processors = posix::ProcessorLimit();
  serve
      ->add_option("--processors", server.processors,
                   "Starts threads as if the machine, or its control group, had so many")
      ->check(CLI::PositiveNumber)
      ->capture_default_str()
      ->group(kExperiments);
}

void AddRangesToHelp(CLI::App* serve) {
  const std::uint64_t memory = posix::MemoryLimit();
  for (CLI::Option* option : serve->get_options()) {
    if (const auto range = server::FindSettingRange(option->get_single_name(), memory)) {
      option->description(option->get_description() + ". Range: " + range->ToString());
    }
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
                    "host:port for clients and peers (default: this node's address in --cluster, "
                    "or 127.0.0.1:20160)");
  serve->add_option("--advertise", server.advertise,
                    "host:port by which clients reach a node on its own (default: --listen)");
  serve->add_option("--status-listen", server.status_listen,
                    "host:port of the status page and metrics over HTTP (default: none)");
  serve->add_option("--data", server.data, "Data directory")->capture_default_str();
  AddClusterOptions(*serve, *flags);
  AddTlsOptions(*serve, server.tls);
  AddSecurityOptions(*serve, *flags);
  serve->add_option("--log-level", flags->log_level, "debug, info, warn or error")
      ->capture_default_str();
  serve
      ->add_option("--slow-request-ms", flags->slow_request_ms,
                   "A request that takes longer is logged with its stages; 0: none is")
      ->capture_default_str();
  serve
      ->add_option("--election-timeout-ms", flags->election_timeout_ms,
                   "A leader silent for this long is replaced")
      ->capture_default_str();
  serve
      ->add_option("--lease-reads", server.replica.lease_reads,
                   "Serve reads under the leader's lease (false: ask a quorum every time)")
      ->capture_default_str();
  serve
      ->add_option(
          "--late-log-ms", flags->late_log_ms,
          "While a write to this node's log waits for so long, others lead (0: it does not "
          "mind)")
      ->capture_default_str();
  AddGarbageOptions(*serve, *flags);
  AddLimits(serve, &server);
  flags->log_memory = serve->get_option("--log-memory-bytes");
  AddLive(serve, "--allow-empty-values", &server.raw.allow_empty_values,
          "Accept values without a byte");
  AddExperiments(serve, server);
  AddRangesToHelp(serve);
}

Status Complete(ServeFlags* flags) {
  RUTILE_RETURN_IF_ERROR(SetWatchfulness(flags));
  SetTimes(flags->election_timeout_ms, &flags->server.replica);
  if (Result<codec::ApiVersion> api = codec::ParseApiVersion(flags->api_version); api.ok()) {
    flags->server.api = api.value();
  } else {
    return api.status().WithContext("--api-version");
  }
  flags->server.replica.late_log = Milliseconds(flags->late_log_ms);
  flags->server.replace_after = Seconds(flags->replace_after_seconds);
  flags->server.merge_after = Seconds(flags->merge_after_seconds);
  server::ServerOptions& server = flags->server;
  server.gc_interval = Milliseconds(flags->gc_interval_ms);
  server.gc_life = Milliseconds(flags->gc_life_ms);
  if (flags->log_memory->empty()) {
    server.replica.log_memory_bytes =
        std::max(server.replica.log_memory_bytes, LeastLogMemory(server.replica));
  }
  RUTILE_RETURN_IF_ERROR(CheckLogMemory(server.replica));
  if (server.data.empty()) return Status(Code::kInvalidArgument, "--data: no directory is named");
  RUTILE_RETURN_IF_ERROR(CheckAddress("--listen", server.listen));
  RUTILE_RETURN_IF_ERROR(CheckAddress("--status-listen", server.status_listen));
  RUTILE_RETURN_IF_ERROR(CheckPorts(server));
  server.is_api_given = !flags->api->empty();
  if (!server.join.empty() && !server.cluster.empty()) {
    return Status(
        Code::kInvalidArgument,
        "--join: with --cluster a new cluster begins; a node that joins one needs no list");
  }
  RUTILE_RETURN_IF_ERROR(CheckAddress("--join", server.join));
  if (!server.join.empty() || (server.cluster.empty() && server::RemembersOthers(server.data))) {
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
