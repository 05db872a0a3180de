#include <CLI/CLI.hpp>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <string>
#include <utility>

#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "proto/keyspacepb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {
namespace {

struct KeyspaceFlags {
  ClientFlags client = {};
  std::string name = {};
  std::string state = {};
};

void Print(const keyspacepb::KeyspaceMeta& keyspace) {
  std::printf("%u\t%s\t%s\n", keyspace.id(), keyspace.name().c_str(),
              keyspacepb::KeyspaceState_Name(keyspace.state()).c_str());
}

Status List(const KeyspaceFlags& /*flags*/, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(
      const auto all,
      session.CallPlacement<keyspacepb::GetAllKeyspacesResponse>(
          "/keyspacepb.Keyspace/GetAllKeyspaces", keyspacepb::GetAllKeyspacesRequest()));
  for (const keyspacepb::KeyspaceMeta& keyspace : all.keyspaces()) Print(keyspace);
  return {};
}

Status Create(const KeyspaceFlags& flags, ClientSession& session) {
  CreateKeyspaceRequest request;
  request.set_name(flags.name);
  RUTILE_ASSIGN_OR_RETURN(const auto created, session.CallPlacement<CreateKeyspaceResponse>(
                                                  "/rutile.Node/CreateKeyspace", request,
                                                  /*is_once=*/true));
  if (!created.error().empty()) return Status(Code::kInvalidArgument, created.error());
  std::printf("keyspace %s has id %u\n", flags.name.c_str(), created.id());
  return {};
}

Status SetState(const KeyspaceFlags& flags, ClientSession& session) {
  keyspacepb::UpdateKeyspaceStateRequest request;
  keyspacepb::KeyspaceState state = keyspacepb::ENABLED;
  if (!keyspacepb::KeyspaceState_Parse(flags.state, &state)) {
    return Status(Code::kInvalidArgument,
                  "unknown keyspace state '" + flags.state +
                      "'; the states are ENABLED, DISABLED, ARCHIVED and TOMBSTONE");
  }
  RUTILE_ASSIGN_OR_RETURN(const std::uint32_t id, session.LookUpKeyspaceId(flags.name));
  request.set_id(id);
  request.set_state(state);
  RUTILE_ASSIGN_OR_RETURN(const auto changed,
                          session.CallPlacement<keyspacepb::UpdateKeyspaceStateResponse>(
                              "/keyspacepb.Keyspace/UpdateKeyspaceState", request));
  if (changed.header().has_error()) {
    return Status(Code::kFailedPrecondition, changed.header().error().message());
  }
  Print(changed.keyspace());
  return {};
}

using KeyspaceAction = Status (*)(const KeyspaceFlags&, ClientSession&);

CLI::App* Add(CLI::App& parent, const char* name, const char* description,
              const std::shared_ptr<KeyspaceFlags>& flags, KeyspaceAction action, int* exit_code) {
  CLI::App* command = parent.add_subcommand(name, description);
  flags->client.AddTo(*command);
  command->callback([flags, action, exit_code] {
    const auto session = ClientSession::Open(flags->client);
    const Status status = session.ok() ? action(*flags, *session.value()) : session.status();
    if (!status.ok()) *exit_code = Fail(status);
  });
  return command;
}

}  // namespace

void AddKeyspace(CLI::App& app, int* exit_code) {
  CLI::App* keyspace = app.add_subcommand("keyspace", "Manage keyspaces (API version v2 only)");
  keyspace->require_subcommand(1);
  const auto flags = std::make_shared<KeyspaceFlags>();
  Add(*keyspace, "list", "List the id, name and state of each keyspace", flags, List, exit_code);
  Add(*keyspace, "create", "Create a keyspace", flags, Create, exit_code)
      ->add_option("NAME", flags->name,
                   "Name of the keyspace: 1 to 20 letters, digits, '-' and '_'")
      ->required();
  CLI::App* set =
      Add(*keyspace, "set-state",
          "Set a keyspace's state, which only informs clients; nodes serve its keys in every state",
          flags, SetState, exit_code);
  set->add_option("NAME", flags->name, "Name of the keyspace")->required();
  set->add_option("STATE", flags->state, "New state: ENABLED, DISABLED, ARCHIVED or TOMBSTONE")
      ->required();
}

}  // namespace rutile::cmd
