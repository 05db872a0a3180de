#include "cmd/session_command.h"

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "cmd/commands.h"

namespace rutile::cmd {

void OnRun(CLI::App& command, int* exit_code, std::function<Status()> action) {
  command.callback([exit_code, action = std::move(action)] {
    if (const Status status = action(); !status.ok()) *exit_code = Fail(status);
  });
}

void AddDryRun(CLI::App& command, bool* is_dry_run) {
  command.add_flag("--dry-run", *is_dry_run, "Print what would be changed, and change nothing");
}

Status PrintDryRun(const std::string& effect, bool as_json) {
  PrintLine(as_json ? DumpJson(nlohmann::json{{"dry_run", true}, {"effect", effect}})
                    : "dry run: would " + effect);
  return FlushOutput();
}

CLI::App* AddSessionCommand(CLI::App& parent, const char* name, const char* description,
                            ClientFlags* client, bool* as_json,
                            std::function<Status(ClientSession&)> action, int* exit_code) {
  CLI::App* command = parent.add_subcommand(name, description);
  client->AddTo(*command);
  if (as_json != nullptr) command->add_flag("--json", *as_json, "Print JSON");
  OnRun(*command, exit_code, [client, action = std::move(action)] {
    const auto session = ClientSession::Open(*client);
    return session.ok() ? action(*session.value()) : session.status();
  });
  return command;
}

}  // namespace rutile::cmd
