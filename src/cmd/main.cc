#include <sys/stat.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/version.h"
#include "cmd/commands.h"

namespace {

// Flushes stdout. A command whose output could not be written has failed.
int FinishOutput(int exit_code) {
  const rutile::Status status = rutile::cmd::FlushOutput();
  if (status.ok()) return exit_code;
  const int code = rutile::cmd::Fail(status);
  return exit_code == rutile::cmd::kExitOk ? code : exit_code;
}

// Makes each command read its environment variables only if it is selected. CLI11 also reads those
// of the other commands, and since sibling commands share their flags, a variable would override
// the command line.
void ReadEnvOnlyIfSelected(CLI::App& command) {
  std::vector<std::pair<CLI::Option*, std::string>> variables;
  for (CLI::Option* option : command.get_options()) {
    variables.emplace_back(option, option->get_envname());
    option->envname("");
  }
  command.preparse_callback([variables = std::move(variables)](std::size_t /*remaining_args*/) {
    for (const auto& [option, name] : variables) option->envname(name);
  });
  for (CLI::App* subcommand : command.get_subcommands([](CLI::App*) { return true; })) {
    ReadEnvOnlyIfSelected(*subcommand);
  }
}

}  // namespace

// The entry point of the `rutile` binary. Exit codes are listed in docs/operations/running.md.
int main(int argc, char** argv) {
  rutile::cmd::ReserveStandardStreams();
  // Data directories, backups, audit logs and debug bundles hold users' data. The umask also covers
  // the files that RocksDB and child processes create.
  ::umask(S_IRWXG | S_IRWXO);
  CLI::App app("Rutile: a distributed, transactional, ordered key-value store");
  app.set_version_flag("--version", std::string("rutile ") + rutile::kVersion);
  app.require_subcommand(1);
  app.fallthrough(false);
  app.failure_message([](const CLI::App*, const CLI::Error& error) {
    return rutile::cmd::MessageOf(error) + "\nRun with --help for more information.\n";
  });
  int exit_code = rutile::cmd::kExitOk;
  rutile::cmd::AddServe(app, &exit_code);
  rutile::cmd::AddPlayground(app, &exit_code);
  rutile::cmd::AddKeyCommands(app, &exit_code);
  rutile::cmd::AddKeyspace(app, &exit_code);
  rutile::cmd::AddTxn(app, &exit_code);
  rutile::cmd::AddGc(app, &exit_code);
  rutile::cmd::AddStatus(app, &exit_code);
  rutile::cmd::AddNode(app, &exit_code);
  rutile::cmd::AddRecover(app, &exit_code);
  rutile::cmd::AddRegion(app, &exit_code);
  rutile::cmd::AddBackup(app, &exit_code);
  rutile::cmd::AddAccess(app, &exit_code);
  rutile::cmd::AddConfig(app, &exit_code);
  rutile::cmd::AddDoctor(app, &exit_code);
  rutile::cmd::AddDebugBundle(app, &exit_code);
  rutile::cmd::AddTidbSql(app, &exit_code);
  rutile::cmd::AddWal(app, &exit_code);
  rutile::cmd::AddBench(app, &exit_code);
  rutile::cmd::AddSim(app, &exit_code);
  rutile::cmd::RejectEmptyOptions(app);
  ReadEnvOnlyIfSelected(app);
  // Treat `rutile help get` as `rutile get --help`.
  std::vector<const char*> args(argv, argv + argc);
  if (args.size() > 1 && std::string_view(args[1]) == "help") {
    args.erase(args.begin() + 1);
    args.push_back("--help");
  }
  const std::string first = args.size() > 1 ? args[1] : "";
  const auto commands = app.get_subcommands([](const CLI::App*) { return true; });
  const bool known = first.empty() || first.front() == '-' ||
                     std::any_of(commands.begin(), commands.end(), [&](const CLI::App* command) {
                       return command->get_name() == first;
                     });
  if (!known) {
    std::fprintf(stderr, "error: unknown command '%s'; rutile --help lists them\n", first.c_str());
    return rutile::cmd::kExitUsage;
  }
  try {
    app.parse(static_cast<int>(args.size()), args.data());
  } catch (const CLI::ParseError& error) {
    // CLI11 prints the help and the version to stdout with code 0, and usage errors to stderr.
    if (app.exit(error) != 0) return rutile::cmd::kExitUsage;
    return FinishOutput(rutile::cmd::kExitOk);
  }
  // A server's exit code does not depend on whether its output could be written.
  const bool is_server = first == "serve" || first == "playground";
  return is_server ? exit_code : FinishOutput(exit_code);
}
