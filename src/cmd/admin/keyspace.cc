#include <CLI/CLI.hpp>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "proto/keyspacepb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

struct KeyspaceFlags {
  ClientFlags client = {};
  std::string name = {};
  std::string state = {};
  bool as_json = false;
  bool is_dry_run = false;
};

OrderedJson KeyspaceJson(const keyspacepb::KeyspaceMeta& keyspace) {
  return {{"id", keyspace.id()},
          {"name", keyspace.name()},
          {"state", keyspacepb::KeyspaceState_Name(keyspace.state())}};
}

void Print(const keyspacepb::KeyspaceMeta& keyspace) {
  std::printf("%u\t%s\t%s\n", keyspace.id(), keyspace.name().c_str(),
              keyspacepb::KeyspaceState_Name(keyspace.state()).c_str());
}

Status List(const KeyspaceFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(
      const auto all,
      session.CallPlacement<keyspacepb::GetAllKeyspacesResponse>(
          "/keyspacepb.Keyspace/GetAllKeyspaces", keyspacepb::GetAllKeyspacesRequest()));
  OrderedJson list = OrderedJson::array();
  for (const keyspacepb::KeyspaceMeta& keyspace : all.keyspaces()) {
    list.push_back(KeyspaceJson(keyspace));
    if (!flags.as_json) Print(keyspace);
  }
  if (flags.as_json) PrintJson(OrderedJson{{"keyspaces", std::move(list)}});
  return {};
}

// Placement creates keyspaces under any API version, as PD does, but only V2 can store keys in
// them.
Status CheckClusterHasKeyspaces(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::string api_version, session.members().FetchApiVersion());
  if (api_version != "v1") return {};
  return Status(Code::kFailedPrecondition,
                "the cluster uses API version v1, which has no keyspaces; a cluster gets them when "
                "it is created with --api-version v2");
}

Status Create(const KeyspaceFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(CheckClusterHasKeyspaces(session));
  CreateKeyspaceRequest request;
  request.set_name(flags.name);
  RUTILE_ASSIGN_OR_RETURN(const auto created, session.CallPlacement<CreateKeyspaceResponse>(
                                                  "/rutile.Node/CreateKeyspace", request,
                                                  /*is_once=*/true));
  if (!created.error().empty()) return Status(Code::kInvalidArgument, created.error());
  if (flags.as_json) {
    PrintJson(OrderedJson{{"id", created.id()}, {"name", flags.name}});
  } else {
    std::printf("keyspace %s has id %u\n", flags.name.c_str(), created.id());
  }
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
  RUTILE_ASSIGN_OR_RETURN(const std::uint32_t id, session.FindKeyspace(flags.name));
  if (flags.is_dry_run)
    return PrintDryRun("set keyspace " + flags.name + " to " + flags.state, flags.as_json);
  request.set_id(id);
  request.set_state(state);
  RUTILE_ASSIGN_OR_RETURN(const auto changed,
                          session.CallPlacement<keyspacepb::UpdateKeyspaceStateResponse>(
                              "/keyspacepb.Keyspace/UpdateKeyspaceState", request));
  flags.as_json ? PrintJson(KeyspaceJson(changed.keyspace())) : Print(changed.keyspace());
  return {};
}

}  // namespace

void AddKeyspace(CLI::App& app, int* exit_code) {
  CLI::App* keyspace = app.add_subcommand("keyspace", "Manage keyspaces (API version v2 only)");
  const auto flags = std::make_shared<KeyspaceFlags>();
  AddSessionCommand(*keyspace, "list", "List the id, name and state of each keyspace", flags, List,
                    exit_code);
  AddSessionCommand(*keyspace, "create", "Create a keyspace", flags, Create, exit_code)
      ->add_option("NAME", flags->name,
                   "Name of the keyspace: 1 to 20 letters, digits, '-' and '_'")
      ->required();
  CLI::App* set = AddSessionCommand(
      *keyspace, "set-state",
      "Set a keyspace's state, which only informs clients; nodes serve its keys in every state",
      flags, SetState, exit_code);
  AddDryRun(*set, &flags->is_dry_run);
  set->add_option("NAME", flags->name, "Name of the keyspace")->required();
  set->add_option("STATE", flags->state, "New state: ENABLED, DISABLED, ARCHIVED or TOMBSTONE")
      ->required();
}

}  // namespace rutile::cmd
