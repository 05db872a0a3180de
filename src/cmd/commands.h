#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

namespace CLI {
class App;
class Error;
}  // namespace CLI

namespace rutile::cmd {

// What the process returns; docs/operations/running.md.
inline constexpr int kExitOk = 0;
inline constexpr int kExitFailed = 1;       // The operation failed.
inline constexpr int kExitUsage = 2;        // Wrong flags or configuration.
inline constexpr int kExitUnreachable = 3;  // No server answered.
inline constexpr int kExitUnhealthy = 4;    // `status`: it answered, but all is not well.
inline constexpr int kExitDataFailed = 70;  // The disk failed or the data do not verify: a restart
                                            // alone does not help.

// Each adds its subcommands to `app`; one that runs sets `*exit_code`.
void AddServe(CLI::App& app, int* exit_code);
void AddBackup(CLI::App& app, int* exit_code);
void AddAccess(CLI::App& app, int* exit_code);
void AddConfig(CLI::App& app, int* exit_code);
void AddConfigCheck(CLI::App& config, int* exit_code);
void AddDebugBundle(CLI::App& app, int* exit_code);
void AddPlayground(CLI::App& app, int* exit_code);
void AddTidbSql(CLI::App& app, int* exit_code);
void AddKeyCommands(CLI::App& app, int* exit_code);
void AddKeyspace(CLI::App& app, int* exit_code);
void AddTxn(CLI::App& app, int* exit_code);
void AddGc(CLI::App& app, int* exit_code);
void AddStatus(CLI::App& app, int* exit_code);
void AddNode(CLI::App& app, int* exit_code);
void AddRecover(CLI::App& app, int* exit_code);
void AddRegion(CLI::App& app, int* exit_code);
void AddWal(CLI::App& app, int* exit_code);
void AddBench(CLI::App& app, int* exit_code);
void AddSim(CLI::App& app, int* exit_code);

// Prints "error: <message>" to stderr, whatever bytes are in it.
void PrintError(std::string_view message);
// The same of a status; returns the code that fits it.
int Fail(const Status& status);

// Makes those of the standard streams which are closed ones that nothing comes from and nothing
// goes to. Otherwise a file or connection would be opened under their numbers, and get what is
// printed. Before anything else is opened.
void ReserveStandardStreams();
// Whether somebody reads standard output on a terminal.
bool IsOutputTerminal();
// Prints a line, whatever bytes are in it.
void PrintLine(std::string_view line);
// Why what was printed could not be written, if so: a full disk, a reader who has gone. Each
// failure is told once; what was printed until then is given up.
Status CheckOutput();
// The same of all that was printed, to its end.
Status FlushOutput();

// Lets no option of `app` and its commands be an empty text where that would mean something else
// than the user meant: it is mostly a variable that was not set. After all are added.
void RefuseEmptyOptions(CLI::App& app);
// What is wrong with an option, in a few words.
std::string MessageOf(const CLI::Error& error);

}  // namespace rutile::cmd
