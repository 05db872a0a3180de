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

// What nobody could take is not done.
int EndOutput(int exit_code) {
  const rutile::Status status = rutile::cmd::FlushOutput();
  if (status.ok()) return exit_code;
  const int code = rutile::cmd::Fail(status);
  return exit_code == rutile::cmd::kExitOk ? code : exit_code;
}

// CLI11 reads the variables of commands that were not asked for, too. Siblings share their flags,
// so a variable would win over the command line.
void ReadVariablesOnlyIfChosen(CLI::App& command) {
  std::vector<std::pair<CLI::Option*, std::string>> variables;
  for (CLI::Option* option : command.get_options()) {
    variables.emplace_back(option, option->get_envname());
    option->envname("");
  }
  command.preparse_callback([variables = std::move(variables)](std::size_t /*words*/) {
    for (const auto& [option, name] : variables) option->envname(name);
  });
  for (CLI::App* below : command.get_subcommands([](CLI::App*) { return true; })) {
    ReadVariablesOnlyIfChosen(*below);
  }
}

}  // namespace

// The one program: `rutile <command>`. Exit codes: docs/operations/running.md.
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
  rutile::cmd::AddDebugBundle(app, &exit_code);
  rutile::cmd::AddTidbSql(app, &exit_code);
  rutile::cmd::AddWal(app, &exit_code);
  rutile::cmd::AddBench(app, &exit_code);
  rutile::cmd::AddSim(app, &exit_code);
  rutile::cmd::RefuseEmptyOptions(app);
  ReadVariablesOnlyIfChosen(app);
  // `rutile help get` is `rutile get --help`.
  std::vector<const char*> words(argv, argv + argc);
  if (words.size() > 1 && std::string_view(words[1]) == "help") {
    words.erase(words.begin() + 1);
    words.push_back("--help");
  }
  const std::string first = words.size() > 1 ? words[1] : "";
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
    app.parse(static_cast<int>(words.size()), words.data());
  } catch (const CLI::ParseError& error) {
    // CLI11 prints help and version to stdout with code 0, and mistakes to stderr.
    if (app.exit(error) != 0) return rutile::cmd::kExitUsage;
    return EndOutput(rutile::cmd::kExitOk);
  }
  // A server's work is not what it prints.
  const bool is_server = first == "serve" || first == "playground";
  return is_server ? exit_code : EndOutput(exit_code);
}
