#include <fcntl.h>
#include <fmt/core.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/credentials.h"
#include "cmd/secure/cluster_directory.h"
#include "cmd/serve/free_port.h"
#include "cmd/serve/tidb.h"
#include "env/posix/posix_files.h"
#include "job/retry.h"
#include "proto/pdpb.pb.h"
#include "schedule/region/region_splitter.h"
#include "transport/h2/listen_address.h"

namespace rutile::cmd {
namespace {

struct PlaygroundFlags {
  int nodes = 3;
  std::string dir = {};
  int base_port = 0;
  std::string api_version = "v1";
  std::uint64_t region_bytes = schedule::RegionSplitter::Options().region_bytes;
  std::string tidb = {};
  bool is_secure = false;
};

// A child process of the playground: a Rutile node or TiDB.
struct Node {
  std::string name;
  int port = 0;
  int status_port = 0;
  pid_t pid = -1;  // -1 if the process is not running.

  std::string address() const { return fmt::format("127.0.0.1:{}", port); }
  // Also reaps the process if it has exited.
  bool IsRunning() {
    if (pid > 0 && ::waitpid(pid, nullptr, WNOHANG) == pid) pid = -1;
    return pid > 0;
  }
};

// Waits briefly for one of `signals`, and returns whether it has arrived.
bool PauseForSignal(const sigset_t& signals) {
  const timespec pause{.tv_sec = 0, .tv_nsec = 50'000'000};
  return ::sigtimedwait(&signals, nullptr, &pause) > 0;
}

constexpr const char* kPortsFile = "ports";

// Returns a free port that is not in `taken`, and adds it. The kernel may offer the same port
// twice.
Result<int> PickDistinctPort(std::set<int>* taken) {
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const int port, FreePort());
    if (taken->insert(port).second) return port;
  }
}

std::string EndpointsOf(const std::vector<Node>& nodes) {
  std::string endpoints;
  for (const Node& node : nodes) endpoints += (endpoints.empty() ? "" : ",") + node.address();
  return endpoints;
}

// Keeps a second playground out of `dir` for as long as the result lives.
Result<std::unique_ptr<DirectoryLock>> LockPlayground(const std::string& dir) {
  Result<std::unique_ptr<DirectoryLock>> lock = posix::PosixFileSystem(dir).Lock("playground.lock");
  if (lock.status().code() != Code::kAlreadyExists) return lock;
  return lock.status().WithContext("another playground is running on this --dir");
}

// Otherwise the playground would take whatever listens there for one of its own nodes.
Status CheckPortsAreFree(const std::vector<Node>& nodes) {
  for (const Node& node : nodes) {
    for (const int port : {node.port, node.status_port}) {
      if (FreePort(port).ok()) continue;
      const Status why = transport::ExplainBindFailure(fmt::format("127.0.0.1:{}", port));
      return Status(Code::kFailedPrecondition,
                    "node " + node.name + " " + std::string(why.message()) +
                        "; stop what uses that port, or choose other ports with --base-port");
    }
  }
  return {};
}

// Returns the nodes with their ports, and records these in the directory. A restart keeps the
// ports, so that clients find the cluster again, unless --base-port gives others.
Result<std::vector<Node>> ChoosePorts(const PlaygroundFlags& flags, const std::string& dir) {
  std::vector<Node> nodes;
  const std::string path = dir + "/" + kPortsFile;
  if (std::ifstream in(path); in) {
    Node node;
    while (in >> node.name >> node.port >> node.status_port) nodes.push_back(node);
    if (nodes.empty()) return Status(Code::kInvalidArgument, path + ": lists no nodes");
  } else {
    for (int i = 0; i < flags.nodes; ++i) nodes.push_back({.name = fmt::format("n{}", i + 1)});
  }
  std::set<int> taken;
  std::string lines;
  int next_port = flags.base_port;
  for (Node& node : nodes) {
    if (flags.base_port != 0) {
      node.port = next_port++;
      node.status_port = node.port + 100;
    } else if (node.port == 0) {
      RUTILE_ASSIGN_OR_RETURN(node.port, PickDistinctPort(&taken));
      RUTILE_ASSIGN_OR_RETURN(node.status_port, PickDistinctPort(&taken));
    }
    lines += fmt::format("{} {} {}\n", node.name, node.port, node.status_port);
  }
  RUTILE_RETURN_IF_ERROR(CheckPortsAreFree(nodes));
  posix::PosixFileSystem files(dir);
  RUTILE_RETURN_IF_ERROR(WriteFileAtomically(files, ".", kPortsFile, lines));
  return nodes;
}

ClusterDirectory SecureFilesIn(const std::string& dir) { return ClusterDirectory(dir + "/secure"); }

// Returns the administrator's credentials file, or an empty string if the cluster is open.
Result<std::string> PrepareCredentials(const std::vector<Node>& nodes, const PlaygroundFlags& flags,
                                       const std::string& dir) {
  const ClusterDirectory files = SecureFilesIn(dir);
  std::string credentials = files.CredentialsOf(ClusterDirectory::kAdmin);
  const bool is_secured = std::filesystem::exists(credentials);
  if (is_secured != flags.is_secure && std::filesystem::exists(dir + "/" + nodes.front().name)) {
    return Status(Code::kInvalidArgument,
                  fmt::format("the cluster in {} was created {} --secure; start it the same way",
                              dir, is_secured ? "with" : "without"));
  }
  if (!flags.is_secure) return std::string();
  if (is_secured) return credentials;
  ClusterDirectory::NewCluster cluster{.api_version = flags.api_version};
  for (const Node& node : nodes) {
    cluster.nodes.push_back({node.name, {"127.0.0.1", static_cast<std::uint16_t>(node.port)}});
  }
  RUTILE_RETURN_IF_ERROR(files.Create(cluster));
  return credentials;
}

std::vector<std::string> ServeArguments(const Node& node, const std::vector<Node>& nodes,
                                        const PlaygroundFlags& flags, const std::string& dir) {
  std::string cluster;
  for (const Node& member : nodes) {
    cluster += (cluster.empty() ? "" : ",") + member.name + "=" + member.address();
  }
  std::vector<std::string> arguments = {
      "rutile", "serve", "--name", node.name, "--listen", node.address(), "--status-listen",
      fmt::format("127.0.0.1:{}", node.status_port), "--data", dir + "/" + node.name, "--cluster",
      cluster, "--api-version", flags.api_version, "--region-bytes",
      std::to_string(flags.region_bytes),
      // Keep the cache small, because the nodes share the machine.
      "--block-cache-bytes", "67108864"};
  if (flags.is_secure) {
    arguments.insert(arguments.end(), {"--config", SecureFilesIn(dir).ConfigOf(node.name)});
  }
  return arguments;
}

// Starts a child process with its output appended to `log_path`. The child gets SIGTERM when its
// parent dies. It has its own process group, so Ctrl-C reaches only the parent.
pid_t Spawn(const std::string& binary, const std::vector<std::string>& arguments,
            const std::string& log_path) {
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  for (const std::string& argument : arguments) argv.push_back(const_cast<char*>(argument.c_str()));
  argv.push_back(nullptr);
  const int log = ::open(log_path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  const pid_t parent = ::getpid();
  const pid_t pid = ::fork();
  if (pid != 0) {
    if (log >= 0) ::close(log);
    return pid;
  }
  ::prctl(PR_SET_PDEATHSIG, SIGTERM);
  if (::getppid() != parent) ::_exit(kExitFailed);
  ::setpgid(0, 0);
  sigset_t none;
  sigemptyset(&none);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  if (log >= 0) {
    ::dup2(log, STDOUT_FILENO);
    ::dup2(log, STDERR_FILENO);
  }
  ::execvp(binary.c_str(), argv.data());
  ::_exit(127);
}

// Returns an error with the last line of its log if a node has exited.
Status CheckStillRunning(std::vector<Node>& nodes, const std::string& dir) {
  for (Node& node : nodes) {
    if (node.IsRunning()) continue;
    std::ifstream log(dir + "/" + node.name + ".log");
    std::string last;
    for (std::string line; std::getline(log, line);) last = line;
    return Status(Code::kFailedPrecondition, "node " + node.name + " has exited: " + last);
  }
  return {};
}

// Returns once all nodes accept connections, or as soon as one exits or a signal arrives.
Status WaitListening(std::vector<Node>& nodes, const std::string& dir, const sigset_t& signals) {
  for (const Node& node : nodes) {
    while (!transport::AcceptsConnections(node.address(), Seconds(1))) {
      RUTILE_RETURN_IF_ERROR(CheckStillRunning(nodes, dir));
      if (PauseForSignal(signals)) return Status(Code::kUnavailable, "interrupted");
    }
  }
  return CheckStillRunning(nodes, dir);
}

// Waits until a write succeeds and every node knows the placement leader.
Status WaitReady(const std::vector<Node>& nodes, bool has_keyspaces,
                 const std::string& credentials) {
  ClientFlags flags;
  if (!credentials.empty()) RUTILE_RETURN_IF_ERROR(LoadCredentials(credentials, &flags));
  if (has_keyspaces) flags.keyspace = "DEFAULT";
  flags.endpoints = EndpointsOf(nodes);
  flags.timeout_ms = 30'000;
  flags.is_timeout_given = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags));
  const auto retry = [&](const auto& attempt) {
    return job::Retry(session->process(), session->timeout(), attempt,
                      {Milliseconds(50), Milliseconds(50)});
  };
  // The keyspace lookup fails until placement has a leader.
  RUTILE_RETURN_IF_ERROR(retry([&] {
    const Status found = session->UseKeyspace(flags.keyspace);
    return found.ok() ? found : Status(Code::kUnavailable, found.message());
  }));
  RUTILE_RETURN_IF_ERROR(
      session->CallRaw(&client::RawClient::Delete, "\xff\xffrutile-playground-ready"));
  // The write only needed a quorum of the key's region. Placement elects its leader separately.
  return retry([&] {
    for (const Node& node : nodes) {
      const auto members = ClientSession::Parse<pdpb::GetMembersResponse>(
          session->Call(node.address(), "/pdpb.PD/GetMembers", {}, Seconds(1)));
      if (members.ok() && members.value().has_leader()) continue;
      return Status(Code::kUnavailable,
                    "node " + node.name + " does not know the placement leader");
    }
    return Status();
  });
}

// Starts TiDB and returns once it accepts clients, it exits, or a signal arrives.
Status StartTidb(const std::string& binary, const std::vector<Node>& nodes, const std::string& dir,
                 const sigset_t& signals, Node* process) {
  constexpr int kDefaultSqlPort = 4000;
  std::set<int> taken;
  LocalTidb tidb{.binary = binary, .dir = dir, .port = kDefaultSqlPort};
  if (!FreePort(kDefaultSqlPort).ok()) {
    RUTILE_ASSIGN_OR_RETURN(tidb.port, PickDistinctPort(&taken));
  }
  RUTILE_ASSIGN_OR_RETURN(tidb.status_port, PickDistinctPort(&taken));
  const std::vector<std::string> arguments = tidb.CommandLine(EndpointsOf(nodes));
  PrintNow("starting TiDB; its log is " + tidb.log_path());
  *process = {.name = "tidb", .port = tidb.port, .pid = Spawn(binary, arguments, tidb.log_path())};
  while (!tidb.IsReady()) {
    if (PauseForSignal(signals)) return Status(Code::kUnavailable, "interrupted");
    if (process->IsRunning()) continue;
    return Status(Code::kUnavailable, "TiDB has ended; see " + tidb.log_path() + " for the reason");
  }
  return {};
}

void StopAll(std::vector<Node>& nodes, int signal) {
  for (const Node& node : nodes) {
    if (node.pid > 0) ::kill(node.pid, signal);
  }
}

// Waits for the children to exit. If another signal arrives meanwhile, kills them.
void WaitStopped(std::vector<Node>& nodes, const sigset_t& signals) {
  while (std::ranges::any_of(nodes, &Node::IsRunning)) {
    if (PauseForSignal(signals)) StopAll(nodes, SIGKILL);
  }
}

void ReportExited(std::vector<Node>& nodes, const std::string& dir) {
  for (Node& node : nodes) {
    if (node.pid <= 0 || node.IsRunning()) continue;
    PrintNow(fmt::format("node {0} has ended; see {1}/{0}.log", node.name, dir));
  }
}

void PrintConnectionInfo(const std::vector<Node>& nodes, const std::string& dir, bool ephemeral,
                         const char* keyspace, const Node& tidb, const std::string& credentials) {
  const std::string endpoints = EndpointsOf(nodes);
  std::printf("\n%zu nodes are up:\n", nodes.size());
  for (const Node& node : nodes) {
    std::printf("  %-4s clients %s  status http://127.0.0.1:%d/  pid %d  log %s/%s.log\n",
                node.name.c_str(), node.address().c_str(), node.status_port,
                static_cast<int>(node.pid), dir.c_str(), node.name.c_str());
  }
  if (!credentials.empty()) {
    std::printf(
        "\nClients need the PEM files beside this one, and commands need\n  export "
        "RUTILE_CREDENTIALS=%s\n",
        credentials.c_str());
  }
  std::printf("\nTiKV clients connect to placement at  %s\n", endpoints.c_str());
  std::printf(
      "from a shell:\n  export RUTILE_ENDPOINTS=%s\n  rutile put%s hello world && rutile get%s "
      "hello && rutile status\n",
      endpoints.c_str(), keyspace, keyspace);
  if (tidb.pid > 0) {
    std::printf("\nTiDB is up:  pid %d  log %s/tidb.log\n  mysql -h 127.0.0.1 -P %d -u root test\n",
                static_cast<int>(tidb.pid), dir.c_str(), tidb.port);
  }
  std::printf("\ndata in %s%s; Ctrl-C stops\n", dir.c_str(),
              ephemeral ? " (removed at the end)" : "");
  std::fflush(stdout);
}

// Validates the flags and returns whether the cluster has keyspaces.
Result<bool> CheckFlags(const PlaygroundFlags& flags) {
  if (flags.nodes < 1 || flags.nodes > 7)
    return Status(Code::kInvalidArgument, "--nodes: the range is 1 to 7");
  if (flags.base_port < 0 || flags.base_port > 65'000) {
    return Status(Code::kInvalidArgument,
                  fmt::format("--base-port {}: the range is 1 to 65000, or 0 to pick free ports",
                              flags.base_port));
  }
  const Result<codec::ApiVersion> api = codec::ParseApiVersion(flags.api_version);
  if (!api.ok()) return api.status().WithContext("--api-version");
  const bool has_keyspaces = api.value() == codec::ApiVersion::kV2;
  if (flags.tidb.empty()) return has_keyspaces;
  if (flags.is_secure) return Status(Code::kInvalidArgument, "--tidb does not work with --secure");
  if (has_keyspaces) return Status(Code::kInvalidArgument, "--tidb needs --api-version v1");
  RUTILE_RETURN_IF_ERROR(LocalTidb::CheckBinary(flags.tidb));
  return false;
}

// Blocks the signals that stop the playground, and returns them.
sigset_t BlockPlaygroundSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM}) sigaddset(&signals, signal);
  // A playground ends with its terminal, unless it was started with nohup.
  struct sigaction hangup = {};
  ::sigaction(SIGHUP, nullptr, &hangup);
  if (hangup.sa_handler != SIG_IGN) sigaddset(&signals, SIGHUP);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  ::signal(SIGPIPE, SIG_IGN);  // The reader of the output may get the same signal, and exit first.
  return signals;
}

Result<int> RunPlayground(const PlaygroundFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const bool has_keyspaces, CheckFlags(flags));
  const sigset_t signals = BlockPlaygroundSignals();
  std::string dir = flags.dir;
  const bool ephemeral = dir.empty();
  std::error_code error;
  if (ephemeral) {
    char pattern[] = "/tmp/rutile-playground-XXXXXX";
    if (::mkdtemp(pattern) == nullptr) {
      return Status(Code::kIoError, std::string(pattern) + ": " + std::strerror(errno));
    }
    dir = pattern;
  } else if (std::filesystem::create_directories(dir, error); error) {
    return Status(Code::kFailedPrecondition, "--dir " + dir + ": " + error.message());
  }
  const Result<std::unique_ptr<DirectoryLock>> lock = LockPlayground(dir);
  Result<std::vector<Node>> chosen = lock.ok() ? ChoosePorts(flags, dir) : lock.status();
  if (!chosen.ok() && ephemeral) std::filesystem::remove_all(dir, error);
  if (!chosen.ok()) return chosen.status();
  std::vector<Node> nodes = std::move(chosen).value();
  RUTILE_ASSIGN_OR_RETURN(const std::string credentials, PrepareCredentials(nodes, flags, dir));

  for (Node& node : nodes) {
    node.pid = Spawn("/proc/self/exe", ServeArguments(node, nodes, flags, dir),
                     dir + "/" + node.name + ".log");
  }
  Status ready = WaitListening(nodes, dir, signals);
  if (ready.ok()) ready = WaitReady(nodes, has_keyspaces, credentials);
  // TiDB is tracked separately, because it must stop before the cluster does.
  std::vector<Node> tidb_process(1);
  if (ready.ok() && !flags.tidb.empty()) {
    ready = StartTidb(flags.tidb, nodes, dir, signals, &tidb_process[0]);
  }
  if (ready.ok()) {
    PrintConnectionInfo(nodes, dir, ephemeral, has_keyspaces ? " --keyspace DEFAULT" : "",
                        tidb_process[0], credentials);
    // If a child exits, the playground reports it and keeps the others running.
    while (!PauseForSignal(signals)) {
      ReportExited(nodes, dir);
      ReportExited(tidb_process, dir);
    }
    PrintNow("stopping");
  }
  for (std::vector<Node>* processes : {&tidb_process, &nodes}) {
    StopAll(*processes, SIGTERM);
    WaitStopped(*processes, signals);
  }
  if (!ready.ok()) {
    std::fprintf(stderr, "the logs are in %s\n", dir.c_str());
    return Status(Code::kUnavailable,
                  "the cluster did not come up: " + std::string(ready.message()));
  }
  if (ephemeral) std::filesystem::remove_all(dir, error);
  return kExitOk;
}

}  // namespace

void AddPlayground(CLI::App& app, int* exit_code) {
  CLI::App* command =
      app.add_subcommand("playground", "Run a local test cluster with one process per node");
  auto flags = std::make_shared<PlaygroundFlags>();
  command->add_option("--nodes", flags->nodes, "Number of nodes, 1 to 7")->capture_default_str();
  command->add_option("--dir", flags->dir,
                      "Data directory; an existing cluster in it is restarted (default: a "
                      "temporary directory that is removed on exit)");
  command->add_option("--base-port", flags->base_port,
                      "First of the nodes' consecutive ports; each status port is 100 higher "
                      "(default: any free ports)");
  command->add_option("--api-version", flags->api_version, "API version: v1, or v2 for keyspaces")
      ->capture_default_str();
  command
      ->add_option("--region-bytes", flags->region_bytes,
                   "Target region size in bytes, as for `rutile serve`")
      ->capture_default_str();
  command->add_flag("--secure", flags->is_secure,
                    "Use TLS, access control and encryption at rest, as after `rutile init`");
  command->add_option("--tidb", flags->tidb,
                      "Path of a tidb-server binary to start on top of the cluster");
  OnRunWithCode(*command, exit_code, [flags] { return RunPlayground(*flags); });
}

}  // namespace rutile::cmd
