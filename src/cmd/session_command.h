#pragma once

#include <functional>
#include <memory>

#include "base/status.h"
#include "cmd/client_session.h"

namespace rutile::cmd {

// Registers a subcommand of `parent` that has the connection flags and --json, and that runs
// `action` with a session. `client` and `as_json` must live as long as `action`. If `as_json` is
// null, the command has no --json.
CLI::App* AddSessionCommand(CLI::App& parent, const char* name, const char* description,
                            ClientFlags* client, bool* as_json,
                            std::function<Status(ClientSession&)> action, int* exit_code);

// The same for a struct of flags that has the fields `client` and `as_json`.
template <class Flags>
CLI::App* AddSessionCommand(CLI::App& parent, const char* name, const char* description,
                            const std::shared_ptr<Flags>& flags,
                            Status (*action)(const Flags&, ClientSession&), int* exit_code) {
  return AddSessionCommand(
      parent, name, description, &flags->client, &flags->as_json,
      [flags, action](ClientSession& session) { return action(*flags, session); }, exit_code);
}

}  // namespace rutile::cmd
