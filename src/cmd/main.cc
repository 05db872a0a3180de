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
#include "cmd/help/completion.h"
#include "cmd/help/help_text.h"
#include "cmd/help/invocation.h"
#include "cmd/options.h"
#include "env/posix/memory_limit.h"
#include "job/posix/signals.h"

namespace rutile::cmd {
namespace {

struct CommandGroup {
  void (*add)(CLI::App& app, int* exit_code);
  std::vector<std::string_view> names;
};

// Adds the group of the command `first_word`, or all commands if no group lists that name. Adding
// them all takes a quarter of the start time.
void AddCommands(CLI::App& app, std::string_view first_word, int* exit_code) {
  const CommandGroup groups[] = {
      {AddInit, {"init"}},
      {AddServe, {"serve"}},
      {AddPlayground, {"playground"}},
      {AddKeyCommands, {"put", "get", "delete", "delete-range", "scan", "batch-put", "cas"}},
      {AddWatch, {"watch"}},
      {AddRule, {"rule"}},
      {AddKeyspace, {"keyspace"}},
      {AddLimit, {"limit"}},
      {AddTxn, {"txn"}},
      {AddGc, {"gc"}},
      {AddStatus, {"status"}},
      {AddNode, {"node"}},
      {AddRecover, {"recover"}},
      {AddRegion, {"region"}},
      {AddBackup, {"backup"}},
      {AddRollback, {"rollback"}},
      {AddStandby, {"standby"}},
      {AddJob, {"job"}},
      {AddFence, {"fence"}},
      {AddCopy, {"copy"}},
      {AddMigrate, {"migrate"}},
      {AddAccess, {"access"}},
      {AddCert, {"cert"}},
      {AddUpgrade, {"upgrade"}},
      {AddConfig, {"config"}},
      {AddEvents, {"events"}},
      {AddDoctor, {"doctor"}},
      {AddDebugBundle, {"debug-bundle"}},
      {AddTidbSql, {"tidb-sql"}},
      {AddWal, {"wal"}},
      {AddBench, {"bench"}},
      {AddSim, {"sim"}},
  };
  for (const CommandGroup& group : groups) {
    if (std::ranges::count(group.names, first_word) > 0) return group.add(app, exit_code);
  }
  for (const CommandGroup& group : groups) group.add(app, exit_code);
}

// Flushes stdout. A command whose output could not be written has failed.
int FinishOutput(int exit_code) {
  const Status status = FlushOutput();
  if (status.ok()) return exit_code;
  const int code = Fail(status);
  return exit_code == kExitOk ? code : exit_code;
}

int PrintAndFinish(const std::string& text) {
  std::fwrite(text.data(), 1, text.size(), stdout);
  return FinishOutput(kExitOk);
}

bool IsHelpOrVersionFlag(const std::string& word) {
  return word == "--help" || word == "-h" || word == "--version";
}

// Runs the command that `words` select. `*exit_code` is the one that the commands set.
int ParseAndRun(CLI::App& app, const CommandInfo& root, const std::vector<std::string>& words,
                const int* exit_code) {
  const Result<Invocation> found = FindInvocation(root, words);
  if (!found.ok()) return Fail(found.status());
  const auto& [command, path, rest] = found.value();
  // A group without a command prints its help, also if flags of its commands are given.
  const bool is_group = !command->subcommands.empty();
  if (is_group && std::ranges::none_of(rest, IsHelpOrVersionFlag)) {
    std::fputs(RenderHelp(*command).c_str(), stderr);
    return kExitUsage;
  }
  if (is_group && std::ranges::count(rest, "--version") == 0)
    return PrintAndFinish(RenderHelp(*command));
  if (const Status status = CheckFlags(found.value()); !status.ok()) return Fail(status);
  std::vector<std::string> reversed(rest.rbegin(), rest.rend());  // CLI11 reads from the back.
  reversed.insert(reversed.end(), path.rbegin(), path.rend());
  ReadEnvOnlyIfSelected(app);
  try {
    app.parse(std::move(reversed));
  } catch (const CLI::CallForHelp&) {
    return PrintAndFinish(RenderHelp(*command));
  } catch (const CLI::CallForVersion& version) {
    return PrintAndFinish(std::string(version.what()) + "\n");
  } catch (const CLI::Success&) {
    return kExitOk;
  } catch (const CLI::ParseError& error) {
    PrintError(MessageOf(error) + "\nRun `" + command->path + " --help` for more information.");
    return kExitUsage;
  }
  // A server's exit code does not depend on whether its output could be written.
  const bool is_server = path.front() == "serve" || path.front() == "playground";
  return is_server ? *exit_code : FinishOutput(*exit_code);
}

int Main(std::vector<std::string> words) {
  ReserveStandardStreams();
  posix::ShrinkStacksIfLimited();
  job::ExitOnSignals();
  // Data directories, backups, audit logs and debug bundles hold users' data. The umask also covers
  // the files that RocksDB and child processes create.
  ::umask(S_IRWXG | S_IRWXO);
  CLI::App app("Rutile: a distributed, transactional, ordered key-value store", "rutile");
  app.set_version_flag("--version", std::string("rutile ") + kVersion);
  app.fallthrough(false);
  int exit_code = kExitOk;
  CommandInfo root;
  const std::string first = words.empty() ? "" : words.front();
  AddCommands(app, first, &exit_code);
  AddHelpCommands(app, &root, &exit_code);
  ApplyConventions(app);
  root = DescribeCommands(app);

  // Two hidden commands take a command line. The completion scripts call `__complete`, and
  // `__parse` checks a command line without running it, for the test of the examples.
  if (first == "__complete" || first == "__parse") words.erase(words.begin());
  if (first == "__complete") return PrintAndFinish(Complete(root, std::move(words)));
  if (first == "__parse") app.parse_complete_callback([] { throw CLI::Success(); });
  exit_code = ParseAndRun(app, root, words, &exit_code);
  // An interrupted watch has exit codes of its own.
  if (exit_code != kExitOk && first != "watch") job::ExitIfInterrupted();
  return exit_code;
}

}  // namespace
}  // namespace rutile::cmd

// The entry point of the `rutile` binary. Exit codes are listed in docs/operate/running.md.
int main(int argc, char** argv) {
  return rutile::cmd::Main(std::vector<std::string>(argv + std::min(argc, 1), argv + argc));
}
