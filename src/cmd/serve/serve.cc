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

#include "base/host_port.h"
#include "base/printable.h"
#include "base/version.h"
#include "cmd/commands.h"
#include "cmd/serve/config_file.h"
#include "cmd/serve/serve_flags.h"
#include "cmd/serve/settings_parser.h"
#include "cmd/serve/stale_access_control.h"
#include "cmd/serve/stderr_log.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "server/bootstrap/directory_check.h"
#include "server/bootstrap/loopback_check.h"
#include "server/bootstrap/node_names.h"
#include "server/security/secrets.h"
#include "server/server.h"
#include "server/settings/node_settings.h"
#include "server/storage/data_encryption.h"
#include "transport/h2/certificate.h"
#include "transport/h2/tls.h"

namespace rutile::cmd {
namespace {

struct ServeCommand {
  ServeFlags settings = {};
  std::string config = {};
  bool check_config = false;
  bool restore_identity = false;
  bool accept_stale_copy = false;
  bool allow_unencrypted = false;
};

// Whoever dials this node must be able to trust it. What heals by itself is only told.
Status CheckOwnCertificate(const server::ServerOptions& server, bool is_strict) {
  if (server.tls.cert.empty() || server.advertise.empty()) return {};
  RUTILE_ASSIGN_OR_RETURN(const HostPort dialled, ParseHostPort(server.advertise));
  Status status =
      transport::CheckCertificate(server.tls.cert, dialled.host, posix::PosixClock().WallMillis());
  if (status.code() != Code::kUnavailable || is_strict) {
    if (status.ok()) return {};
    return Status(Code::kInvalidArgument, status.message()).WithContext("TLS");
  }
  std::fprintf(stderr, "warning: TLS: %s\n", std::string(status.message()).c_str());
  return {};
}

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
  return CheckOwnCertificate(server, is_strict);
}

// Reports what a start would refuse or warn about, without changing the data directory.
Status PreviewStart(FileSystem& files, const server::ServerOptions& options) {
  if (files.Exists(crypto::Keyring::kFileName)) {
    RUTILE_RETURN_IF_ERROR(
        server::DataEncryption::Open(files, options.encryption_key_file).status());
  }
  for (const std::optional<Problem>& problem :
       {server::FindLoopbackProblem(options),
        server::FindKeyFileExposure(options.name, options.encryption_key_file)}) {
    if (!problem) continue;
    std::fprintf(stderr, "warning: %s; %s\n", problem->what.c_str(), problem->action.c_str());
  }
  return {};
}

// Signals are taken by the main thread only, in sigwait: no handler, no work in a signal's context.
sigset_t BlockSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGINT, SIGTERM}) sigaddset(&signals, signal);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  ::signal(SIGPIPE, SIG_IGN);
  return signals;
}

// What the server asks of this process.
server::Server::Process ProcessOf(StderrLog& log, const sigset_t& signals) {
  return {.on_failure =
              [&log](const Status& status) {
                // Nothing may be written any more, so nothing is torn down: what is on disk is what
                // counts.
                log.Write(LogLevel::kError, __FILE__, __LINE__,
                          "the node stops: its disk has failed; nothing that was acknowledged is "
                          "lost, mend the cause and start it again",
                          {{"error", status.ToString()}});
                log.Flush();
                ::_exit(kExitDataFailed);
              },
          // As if somebody had stopped it.
          .on_removed = [] { ::kill(::getpid(), SIGTERM); },
          .on_stale_copy =
              [&log](const Status& status) {
                log.Write(LogLevel::kError, __FILE__, __LINE__, "the node stops",
                          {{"error", std::string(status.message())}});
                log.Flush();
                ::_exit(kExitFailed);
              },
          .pause =
              [&signals](Duration time) {
                const timespec wait{.tv_sec = ToMilliseconds(time) / 1000,
                                    .tv_nsec = ToMilliseconds(time) % 1000 * 1'000'000};
                return ::sigtimedwait(&signals, nullptr, &wait) < 0;
              },
          .recent_log = [&log] { return log.Recent(); }};
}

// What is told is all that is done.
int Say(const std::string& line) {
  PrintLine(line);
  const Status status = FlushOutput();
  return status.ok() ? kExitOk : Fail(status);
}

int Restore(const server::ServerOptions& server) {
  const Result<node::Identity> identity = server::RestoreIdentity(server);
  if (!identity.ok()) return Fail(identity.status());
  return Say(server.data + "/IDENTITY is written: node " + identity.value().name + ", store " +
             ToString(identity.value().store) + "; the node can be started");
}

int AcceptCopy(const server::ServerOptions& server) {
  const Result<node::Identity> identity = server::AcceptStaleCopy(server);
  if (!identity.ok()) return Fail(identity.status());
  return Say(server.data + " now counts as the latest directory of node " + identity.value().name +
             ", although it may lack acknowledged writes");
}

void PrintListening(const std::string& name, const std::string& address,
                    const std::string& status_address) {
  std::printf("rutile %s: node %s serves clients at %s", kVersion, name.c_str(), address.c_str());
  if (!status_address.empty()) std::printf(", its state at http://%s/", status_address.c_str());
  std::printf("\n");
  std::fflush(stdout);
}

int RunNode(const server::ServerOptions& options, const server::GivenSettings& given) {
  using OpenFile = std::unique_ptr<std::FILE, int (*)(std::FILE*)>;
  const bool has_audit_file = !options.audit_log.empty();
  const OpenFile audit_file(has_audit_file ? std::fopen(options.audit_log.c_str(), "ae") : nullptr,
                            std::fclose);
  if (has_audit_file && audit_file == nullptr) {
    return Fail(Status(Code::kInvalidArgument,
                       "--audit-log " + options.audit_log + ": " + std::strerror(errno)));
  }
  const sigset_t signals = BlockSignals();
  const posix::PosixClock clock;
  StderrLog log(clock);
  Logger logger(log, options.log_level);
  std::optional<StderrLog> audit_log;
  if (has_audit_file) audit_log.emplace(clock, audit_file.get());
  Logger audit(audit_log ? *audit_log : log, LogLevel::kInfo);  // Whatever the level of the other.
  server::Server::Process process = ProcessOf(log, signals);
  process.audit = &audit;
  process.given = given;
  process.parse_settings = ParseSettings;
  // Scripts wait for this line before they start the next founder, so one that waits prints it too.
  bool has_printed = false;
  process.on_waiting = [&] {
    if (std::exchange(has_printed, true)) return;
    PrintListening(options.name, options.listen, options.status_listen);
  };
  bool was_stopped = false;
  process.pause = [&was_stopped, pause = process.pause](Duration time) {
    was_stopped = !pause(time);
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
                   server.value()->status_address());
  }

  int signal = 0;
  sigwait(&signals, &signal);
  RUTILE_LOG(logger, kInfo, "stopping", {"signal", std::to_string(signal)});
  // A second signal ends the process at once, which is safe: a crash is.
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
  server.value()->Stop();
  RUTILE_LOG(logger, kInfo, "stopped");
  return kExitOk;
}

// Flags, the file, and what the node has last heard of the cluster's settings.
int Serve(ServeCommand* serve, CLI::App& command) {
  server::GivenSettings given{.flags = SettingsGivenTo(command)};
  if (!serve->config.empty()) {
    if (Status status = ApplyConfigFile(serve->config, command); !status.ok()) return Fail(status);
    given.file = SettingsGivenTo(command);
  }
  posix::PosixFileSystem files(serve->settings.server.data);
  const Result<placement::Settings> heard = server::LoadClusterSettings(files);
  if (!heard.ok()) return Fail(heard.status());
  given.is_stored_access_control_stale =
      server::LacksSecretForStoredAccessControl(given, heard.value()) &&
      ClusterHasDisabledAccessControl(files, serve->settings.server.tls);
  const Result<server::ResolvedSettings> resolved =
      server::Resolve(ParseSettings, given, heard.value());
  if (!resolved.ok()) return Fail(resolved.status());
  server::ServerOptions options = resolved.value().server;
  options.allow_unencrypted = serve->allow_unencrypted;
  if (const Status names = server::CheckNodeNames(options); !names.ok()) {
    // A node that an earlier release created with such a text must still start.
    const bool is_new = node::LoadIdentity(files).status().code() == Code::kNotFound;
    if (is_new && !serve->restore_identity) return Fail(names);
    std::fprintf(stderr, "warning: %s\n", std::string(names.message()).c_str());
    options.zone = Printable(options.zone);
  }
  if (Status status = CheckFiles(options, serve->check_config); !status.ok()) return Fail(status);
  if (serve->check_config) {
    for (const std::string& warning : resolved.value().warnings) {
      std::fprintf(stderr, "warning: %s\n", warning.c_str());
    }
    if (Status status = PreviewStart(files, options); !status.ok()) return Fail(status);
    return Say("the configuration is good");
  }
  if (serve->accept_stale_copy) return AcceptCopy(options);
  return serve->restore_identity ? Restore(options) : RunNode(options, given);
}

ServeCommand& AddServeCommand(CLI::App* command, int* exit_code) {
  const auto serve = std::make_shared<ServeCommand>();
  command->add_option("--config", serve->config, "TOML file; its keys are these options' names");
  AddSettings(command, &serve->settings);
  command->add_flag("--allow-unencrypted", serve->allow_unencrypted,
                    "Let a new node without --encryption-key-file join an encrypted cluster");
  command->callback([serve, command, exit_code] { *exit_code = Serve(serve.get(), *command); });
  return *serve;
}

}  // namespace

void AddServe(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand("serve", "Run one node");
  ServeCommand& serve = AddServeCommand(command, exit_code);
  command->add_flag("--check-config", serve.check_config, "Check the configuration and exit");
  command->add_flag("--restore-identity", serve.restore_identity,
                    "Write the file IDENTITY that the data directory has lost, and exit");
  command
      ->add_flag("--accept-stale-copy", serve.accept_stale_copy,
                 "Let the node run on an older copy of its data directory, and exit")
      ->excludes("--restore-identity");
}

void AddConfigCheck(CLI::App& config, int* exit_code) {
  CLI::App* command = config.add_subcommand("check", "Whether a node could start with these");
  AddServeCommand(command, exit_code).check_config = true;
}

}  // namespace rutile::cmd
