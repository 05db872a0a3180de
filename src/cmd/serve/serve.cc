#include <fmt/ranges.h>
#include <signal.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/br/storage/storage_policy.h"
#include "base/host_port.h"
#include "base/printable.h"
#include "base/version.h"
#include "cmd/commands.h"
#include "cmd/serve/commit.h"
#include "cmd/serve/config_file.h"
#include "cmd/serve/serve_flags.h"
#include "cmd/serve/stale_access_control.h"
#include "cmd/serve/stderr_log.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "env/posix/read_file.h"
#include "proto/rutile/operator.pb.h"
#include "server/bootstrap/directory_check.h"
#include "server/bootstrap/loopback_check.h"
#include "server/bootstrap/own_cluster.h"
#include "server/ports/console.h"
#include "server/security/secrets.h"
#include "server/server.h"
#include "server/settings/node_settings.h"
#include "server/settings/validation.h"
#include "server/storage/data_encryption.h"
#include "server/storage/foreign_data.h"
#include "transport/h2/certificate.h"
#include "transport/h2/tls.h"

namespace rutile::cmd {
namespace {

struct ServeCommand {
  std::string config = {};
  bool check_config = false;
  bool restore_identity = false;
  bool accept_stale_copy = false;
  bool allow_unencrypted = false;
  bool status_metrics_only = false;
  std::string first_admin = {};
};

// Checks that clients and peers can trust this node's certificate at its advertised address. Unless
// `is_strict` is set, a problem that resolves itself over time is only a warning.
Status CheckOwnCertificate(const server::ServerOptions& server, bool is_strict) {
  if (server.tls.cert.empty() || server.advertise.empty()) return {};
  RUTILE_ASSIGN_OR_RETURN(const HostPort advertised, ParseHostPort(server.advertise));
  Status status = transport::CheckCertificate(server.tls.cert, advertised.host,
                                              posix::PosixClock().WallMillis());
  if (status.code() != Code::kUnavailable || is_strict) {
    if (status.ok()) return {};
    return Status(Code::kInvalidArgument, status.message()).WithContext("TLS");
  }
  std::fprintf(stderr, "warning: TLS: %s\n", std::string(status.message()).c_str());
  return {};
}

// Only `config check` fails for this, because the peers may trust other CAs than this node does. A
// single node's CA file may be meant for its clients alone.
Status CheckCertificateForPeers(const server::ServerOptions& server, bool is_strict) {
  const bool has_peers = server.cluster.find(',') != std::string::npos || !server.join.empty() ||
                         server::HasKnownPeers(server.data);
  if (server.tls.cert.empty() || (!has_peers && server.tls.ca.empty())) return {};
  const Status status = transport::CheckPeersAccept(server.tls);
  if (status.ok()) return {};
  if (is_strict && (has_peers || status.code() == Code::kInvalidArgument))
    return Status(Code::kInvalidArgument, status.message()).WithContext("TLS");
  PrintWarning("TLS: " + std::string(status.message()));
  return {};
}

// Checks that the TLS, secret and encryption key files are usable.
Status CheckFiles(const server::ServerOptions& server, bool is_strict) {
  if (!server.tls.empty()) {
    RUTILE_RETURN_IF_ERROR(
        transport::TlsContext::Load(server.tls, transport::TlsContext::Side::kServer).status());
  }
  RUTILE_RETURN_IF_ERROR(
      server::ReadSecrets(server.secret_file).status().WithContext("--secret-file"));
  if (!server.encryption_key_file.empty()) {
    RUTILE_RETURN_IF_ERROR(server::ReadMasterKeys(server.encryption_key_file).status());
  }
  RUTILE_RETURN_IF_ERROR(CheckOwnCertificate(server, is_strict));
  return CheckCertificateForPeers(server, is_strict);
}

// Reports what a start would reject or warn about, without changing the data directory.
Status PreviewStart(FileSystem& files, const server::ServerOptions& options) {
  if (files.Exists(crypto::Keyring::kFileName)) {
    RUTILE_RETURN_IF_ERROR(
        server::DataEncryption::Open(files, options.encryption_key_file).status());
  }
  for (const std::optional<Problem>& problem :
       {server::FindLoopbackProblem(options),
        server::FindKeyFileExposure(options.name, options.encryption_key_file)}) {
    if (problem) PrintWarning(problem->what + "; " + problem->action);
  }
  return {};
}

// Replaces the default actions of signals where they do not suit a node.
void SetSignalActions() {
  // Log rotation and reload scripts send these. A node reloads its certificates and keys by itself.
  for (const int signal : {SIGHUP, SIGUSR1, SIGUSR2}) ::signal(signal, SIG_IGN);
  if (::getpid() != 1) return;
  // Process 1 of a container has no default actions, so it must exit by itself.
  for (const int signal : {SIGINT, SIGTERM, SIGQUIT}) {
    ::signal(signal, [](int number) { ::_exit(128 + number); });
  }
}

// Blocks SIGINT and SIGTERM, so that only the main thread receives them, in sigwait().
sigset_t BlockSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  ::signal(SIGPIPE, SIG_IGN);
  return signals;
}

// Returns the callbacks through which the server controls this process.
server::Server::Process MakeProcessHooks(StderrLog& log) {
  // Nothing may be written after a disk failure, so this exits without running destructors.
  // Recovery starts from what is on disk.
  const auto stop = [&log](int exit_code, const char* message, const std::string& error) {
    log.Write(LogLevel::kError, __FILE__, __LINE__, message, {{"error", error}});
    log.Flush();
    ::_exit(exit_code);
  };
  server::Server::Process hooks;
  hooks.on_failure = [stop](const Status& status) {
    stop(kExitDataFailed,
         "the node stops: its disk has failed; fix the cause and restart the node, which still has "
         "every acknowledged write unless its files were deleted or damaged",
         status.ToString());
  };
  // A removed node shuts down as if an operator had stopped it.
  hooks.on_removed = [] { ::kill(::getpid(), SIGTERM); };
  hooks.on_stale_copy = [stop](const Status& status) {
    stop(kExitFailed, "the node stops: its data directory is a stale copy",
         std::string(status.message()));
  };
  hooks.recent_log = [&log] { return log.Recent(); };
  return hooks;
}

Status CheckExternalStorage(const server::ServerOptions& options) {
  const Result<br::StoragePolicy> policy =
      br::StoragePolicy::Parse(options.external_storage, options.external_storage_role);
  return (policy.ok() ? policy.value().CheckOnNode(options.data) : policy.status())
      .WithContext("--external-storage");
}

// Prints the result of a one-shot command, which fails if the line cannot be written.
int PrintResult(const std::string& line) {
  PrintLine(line);
  const Status status = FlushOutput();
  return status.ok() ? kExitOk : Fail(status);
}

void PrintListening(const std::string& name, const std::string& address,
                    const std::string& status_address, const std::string& console_url) {
  // Scripts parse the first line, so it must not change.
  std::printf("rutile %s: node %s serves clients at %s", kVersion, name.c_str(), address.c_str());
  if (!status_address.empty()) std::printf(", its state at http://%s/", status_address.c_str());
  std::printf("\nIts console is at %s\n", console_url.c_str());
  std::fflush(stdout);
}

int RunNode(const server::ServerOptions& options, const server::GivenSettings& given,
            const std::string& config) {
  const bool has_audit_file = !options.audit_log.empty();
  LogFile audit_file(options.audit_log);
  if (const Status opened = has_audit_file ? audit_file.Open() : Status(); !opened.ok()) {
    return Fail(Status(opened.code(), "--audit-log " + std::string(opened.message())));
  }
  const sigset_t signals = BlockSignals();
  const posix::PosixClock clock;
  StderrLog log(clock);
  Logger logger(log, options.log_level);
  std::optional<StderrLog> audit_log;
  if (has_audit_file) audit_log.emplace(clock, &audit_file);
  // The audit log ignores --log-level.
  Logger audit(audit_log ? *audit_log : log, LogLevel::kInfo);
  server::Server::Process process = MakeProcessHooks(log);
  process.commit = kCommit;
  process.audit = &audit;
  process.given = given;
  // A pipe cannot be read again.
  if (posix::IsRegularFile(config) && !given.flags.contains("external-storage")) {
    process.read_external_storage = [config] {
      return ReadConfigValue(config, "external-storage");
    };
  }
  // Scripts wait for this line before they start the next initial member, so a node that is waiting
  // for its peers prints it too.
  bool has_printed = false;
  process.on_waiting = [&] {
    if (std::exchange(has_printed, true)) return;
    PrintListening(options.name, options.listen, options.status_listen,
                   server::ConsoleUrl(options));
  };
  bool was_stopped = false;
  process.pause = [&](Duration time) {
    const timespec wait{.tv_sec = ToMilliseconds(time) / 1000,
                        .tv_nsec = ToMilliseconds(time) % 1000 * 1'000'000};
    was_stopped = ::sigtimedwait(&signals, nullptr, &wait) >= 0;
    return !was_stopped;
  };
  Result<std::unique_ptr<server::Server>> server = server::Server::Start(options, logger, process);
  if (!server.ok()) {
    log.Flush();
    if (has_printed && was_stopped) return kExitOk;
    return Fail(server.status());
  }
  if (!has_printed) {
    PrintListening(server.value()->name(), server.value()->address(),
                   server.value()->status_address(), server.value()->console_url());
  }

  int signal = 0;
  sigwait(&signals, &signal);
  RUTILE_LOG(logger, kInfo, "stopping", {"signal", std::to_string(signal)});
  // A second signal ends the process immediately. That is safe, because the node tolerates crashes.
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
  server.value()->Stop();
  RUTILE_LOG(logger, kInfo, "stopped");
  return kExitOk;
}

// Returns the values that the flags of `command` have received so far.
server::GivenSettings::Values SettingsGivenTo(const CLI::App& command) {
  const config::Registry registry;
  server::GivenSettings::Values values;
  for (const config::Setting& setting : registry.settings()) {
    const std::string name(setting.name);
    const CLI::Option* option = command.get_option("--" + name);
    if (option->count() == 0) continue;
    values[name] = setting.is_map ? fmt::format("{}", fmt::join(option->results(), ","))
                                  : option->results().back();
  }
  return values;
}

// Resolves the settings from the flags, the configuration file and the node's stored copy of the
// cluster settings. Then runs the node, or the one-shot action that the flags select.
Result<int> Serve(ServeCommand* serve, CLI::App& command) {
  SetSignalActions();
  server::GivenSettings given{.flags = SettingsGivenTo(command)};
  if (!serve->config.empty()) {
    RUTILE_RETURN_IF_ERROR(ApplyConfigFile(serve->config, command));
    given.file = SettingsGivenTo(command);
  }
  // The node's own settings say where the cluster's settings are stored.
  config::Registry own;
  for (const auto& [name, value] : SettingsGivenTo(command)) {
    RUTILE_RETURN_IF_ERROR(own.Find(name)->Set(value));
  }
  posix::PosixFileSystem files(own.options().data);
  RUTILE_RETURN_IF_ERROR(server::CheckNoForeignData(files, own.options().data));
  RUTILE_RETURN_IF_ERROR(node::CheckIsSupported(files));
  RUTILE_ASSIGN_OR_RETURN(const placement::Settings stored, server::LoadClusterSettings(files));
  given.is_stored_access_control_stale = server::LacksSecretForStoredAccessControl(given, stored) &&
                                         ClusterHasDisabledAccessControl(files, own.options().tls);
  RUTILE_ASSIGN_OR_RETURN(const server::ResolvedSettings resolved, server::Resolve(given, stored));
  server::ServerOptions options = resolved.server;
  options.allow_unencrypted = serve->allow_unencrypted;
  options.is_status_port_restricted = serve->status_metrics_only;
  options.first_admin = serve->first_admin;
  if (const Status names = server::CheckNodeNames(options); !names.ok()) {
    // A node that an earlier release created with such a name must still start.
    const bool is_new = node::LoadIdentity(files).status().code() == Code::kNotFound;
    if (is_new && !serve->restore_identity) return names;
    PrintWarning(names.message());
  }
  RUTILE_RETURN_IF_ERROR(CheckExternalStorage(options));
  RUTILE_RETURN_IF_ERROR(CheckFiles(options, serve->check_config));
  if (serve->check_config) {
    for (const std::string& warning : resolved.warnings) PrintWarning(warning);
    RUTILE_RETURN_IF_ERROR(PreviewStart(files, options));
    return PrintResult("the configuration is good");
  }
  if (serve->accept_stale_copy) {
    RUTILE_ASSIGN_OR_RETURN(const node::Identity identity, server::AcceptStaleCopy(options));
    return PrintResult(options.data + " now counts as the latest directory of node " +
                       identity.name + ", although it may lack acknowledged writes");
  }
  if (!serve->restore_identity) return RunNode(options, given, serve->config);
  RUTILE_ASSIGN_OR_RETURN(const node::Identity identity, server::RestoreIdentity(options));
  return PrintResult(options.data + "/IDENTITY is written: node " + identity.name + ", store " +
                     ToString(identity.store) + "; the node can be started");
}

ServeCommand& AddServeCommand(CLI::App* command, int* exit_code) {
  const auto serve = std::make_shared<ServeCommand>();
  command
      ->add_option(
          "--config", serve->config,
          "TOML configuration file whose keys are these option names without the leading dashes")
      ->group(std::string(config::kNodeSection));
  const config::Registry registry;
  for (const config::Setting& setting : registry.settings()) AddSettingFlag(*command, setting);
  command
      ->add_flag("--allow-unencrypted", serve->allow_unencrypted,
                 "Allow a new node without --encryption-key-file to join an encrypted cluster")
      ->group(std::string(config::kSecuritySection));
  command
      ->add_flag("--status-metrics-only", serve->status_metrics_only,
                 "Serve only /metrics, /livez and /readyz on the status port")
      ->group(std::string(config::kSecuritySection));
  command
      ->add_option(
          "--first-admin", serve->first_admin,
          "Common name of a certificate that becomes an administrator, once for each cluster")
      ->option_text("NAME")
      ->group(std::string(config::kSecuritySection));
  OnRunWithCode(*command, exit_code, [serve, command] { return Serve(serve.get(), *command); });
  return *serve;
}

}  // namespace

void AddServe(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand("serve", "Run a node");
  ServeCommand& serve = AddServeCommand(command, exit_code);
  command->add_flag("--check-config", serve.check_config, "Validate the configuration and exit");
  command->add_flag("--restore-identity", serve.restore_identity,
                    "Recreate the data directory's lost IDENTITY file and exit");
  command
      ->add_flag("--accept-stale-copy", serve.accept_stale_copy,
                 "Mark an outdated copy of the data directory as current and exit; may lose "
                 "acknowledged writes")
      ->excludes("--restore-identity");
}

void AddConfigCheck(CLI::App& config, int* exit_code) {
  CLI::App* command = config.add_subcommand(
      "check", "Validate a node's flags and configuration file without starting it");
  AddServeCommand(command, exit_code).check_config = true;
}

}  // namespace rutile::cmd
