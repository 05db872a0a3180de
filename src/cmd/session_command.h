#pragma once

#include <CLI/CLI.hpp>
#include <memory>

#include "base/status.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"

namespace rutile::cmd {

// Registers a subcommand of `parent` that has the connection flags and --json, and that runs
// `action` with a session. `Flags` must have the fields `client` and `as_json`.
template <class Flags>
CLI::App* AddSessionCommand(CLI::App& parent, const char* name, const char* description,
                            const std::shared_ptr<Flags>& flags,
                            Status (*action)(const Flags&, ClientSession&), int* exit_code) {
  CLI::App* command = parent.add_subcommand(name, description);
  flags->client.AddTo(*command);
  command->add_flag("--json", flags->as_json, "Print JSON");
  command->callback([flags, action, exit_code] {
    const auto session = ClientSession::Open(flags->client);
    const Status status = session.ok() ? action(*flags, *session.value()) : session.status();
    if (!status.ok()) *exit_code = Fail(status);
  });
  return command;
}

}  // namespace rutile::cmd
