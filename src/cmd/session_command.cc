#include "cmd/session_command.h"

#include <CLI/CLI.hpp>
#include <utility>

#include "cmd/commands.h"

namespace rutile::cmd {

CLI::App* AddSessionCommand(CLI::App& parent, const char* name, const char* description,
                            ClientFlags* client, bool* as_json,
                            std::function<Status(ClientSession&)> action, int* exit_code) {
  CLI::App* command = parent.add_subcommand(name, description);
  client->AddTo(*command);
  command->add_flag("--json", *as_json, "Print JSON");
  command->callback([client, action = std::move(action), exit_code] {
    const auto session = ClientSession::Open(*client);
    const Status status = session.ok() ? action(*session.value()) : session.status();
    if (!status.ok()) *exit_code = Fail(status);
  });
  return command;
}

}  // namespace rutile::cmd
