#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace CLI {
class App;
}  // namespace CLI

namespace rutile::cmd {

struct CommandInfo;

// Process exit codes. They are documented in docs/operate/running.md.
inline constexpr int kExitOk = 0;
inline constexpr int kExitFailed = 1;       // The operation failed.
inline constexpr int kExitUsage = 2;        // The flags or the configuration are invalid.
inline constexpr int kExitUnreachable = 3;  // No server responded.
inline constexpr int kExitUnhealthy = 4;    // The cluster responded but is unhealthy.
// The disk failed or the data is corrupt. A restart alone does not help.
inline constexpr int kExitDataFailed = 70;

// Each of these functions registers its subcommands on `app`. The subcommand that runs sets
// `*exit_code`.
void AddServe(CLI::App& app, int* exit_code);
void AddInit(CLI::App& app, int* exit_code);
void AddCert(CLI::App& app, int* exit_code);
void AddBackup(CLI::App& app, int* exit_code);
void AddBackupSchedule(CLI::App& backup, int* exit_code);
void AddJob(CLI::App& app, int* exit_code);
void AddFence(CLI::App& app, int* exit_code);
void AddRollback(CLI::App& app, int* exit_code);
void AddStandby(CLI::App& app, int* exit_code);
void AddCopy(CLI::App& app, int* exit_code);
void AddAccess(CLI::App& app, int* exit_code);
void AddConfig(CLI::App& app, int* exit_code);
void AddConfigCheck(CLI::App& config, int* exit_code);
void AddDebugBundle(CLI::App& app, int* exit_code);
void AddEvents(CLI::App& app, int* exit_code);
void AddDoctor(CLI::App& app, int* exit_code);
void AddPlayground(CLI::App& app, int* exit_code);
void AddTidbSql(CLI::App& app, int* exit_code);
void AddKeyCommands(CLI::App& app, int* exit_code);
void AddKeyspace(CLI::App& app, int* exit_code);
void AddLimit(CLI::App& app, int* exit_code);
void AddMigrate(CLI::App& app, int* exit_code);
void AddTxn(CLI::App& app, int* exit_code);
void AddWatch(CLI::App& app, int* exit_code);
void AddGc(CLI::App& app, int* exit_code);
void AddStatus(CLI::App& app, int* exit_code);
void AddNode(CLI::App& app, int* exit_code);
void AddRecover(CLI::App& app, int* exit_code);
void AddRegion(CLI::App& app, int* exit_code);
void AddRegionCheck(CLI::App& region, int* exit_code);
void AddRegionListing(CLI::App& region, int* exit_code);
void AddRule(CLI::App& app, int* exit_code);
void AddUpgrade(CLI::App& app, int* exit_code);
void AddWal(CLI::App& app, int* exit_code);
void AddBench(CLI::App& app, int* exit_code);
void AddSim(CLI::App& app, int* exit_code);
// `*root` must describe `app` by the time that one of these commands runs.
void AddHelpCommands(CLI::App& app, const CommandInfo* root, int* exit_code);

// These print "error: <message>" or "warning: <message>" to stderr. It may contain any bytes.
void PrintError(std::string_view message);
void PrintWarning(std::string_view message);
// Prints the message of `status` as an error and returns the matching exit code.
int Fail(const Status& status);
// Makes `command` run `action`, and sets `*exit_code` with Fail() if that fails.
void OnRun(CLI::App& command, int* exit_code, std::function<Status()> action);
// The same for an action that chooses its exit code unless it fails.
void OnRunWithCode(CLI::App& command, int* exit_code, std::function<Result<int>()> action);
// Registers --format, which selects the encoding of `what`.
void AddFormat(CLI::App& command, std::string* format, const std::string& what = "keys and values");

// A destructive command has --dry-run, with which it passes what it would do to PrintDryRun().
void AddDryRun(CLI::App& command, bool* is_dry_run);
Status PrintDryRun(const std::string& effect, bool as_json = false);

// Opens /dev/null in place of each closed standard stream. Otherwise a file or socket could get
// that descriptor and receive the command's output. Call it before opening anything else.
void ReserveStandardStreams();
// Returns true if stdout is a terminal.
bool IsOutputTerminal();
// Prints any bytes to stdout. A terminal gets control characters escaped, except for line feeds and
// tabs. So it does from all functions here that print.
void PrintText(std::string_view text);
// The same, with a line ending.
void PrintLine(std::string_view line);
// The same, but it flushes the line.
void PrintNow(std::string_view line);
// Prints a line to stderr.
void PrintNote(std::string line);
// Returns a function that prints a line at once. Beside JSON, it prints to stderr.
std::function<void(const std::string&)> ProgressPrinter(bool as_json);
// Returns an error if a write to stdout has failed, for example on a full disk or a closed pipe.
// Each failure is reported once, and the buffered output is discarded.
Status CheckOutput();
// Flushes stdout and then calls CheckOutput().
Status FlushOutput();

}  // namespace rutile::cmd
