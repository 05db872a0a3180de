// `rutile access`: docs/operations/access.md.

#include <CLI/CLI.hpp>
#include <cstdio>
#include <map>
#include <memory>

#include "access/policy.h"
#include "cmd/cluster/node_status.h"
#include "cmd/commands.h"
#include "cmd/text.h"
#include "crypto/digest.h"
#include "proto/keyspacepb.pb.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::cmd {
namespace {

struct AccessFlags {
  ClientFlags client = {};
  std::string user = {};
  std::string role = {};
  std::string right = "read";
  std::string prefix = {};
  std::string format = "text";
  bool wants_token = false;
};

Status ShowAccess(const AccessFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  RUTILE_ASSIGN_OR_RETURN(
      const AccessPolicy policy,
      session->Ask<AccessPolicy>("/rutile.Operator/GetAccess", GetAccessRequest()));
  const auto keyspaces = session->Ask<keyspacepb::GetAllKeyspacesResponse>(
      "/keyspacepb.Keyspace/GetAllKeyspaces", keyspacepb::GetAllKeyspacesRequest());
  std::map<std::uint32_t, std::string> names;
  if (keyspaces.ok()) {
    for (const auto& one : keyspaces.value().keyspaces()) names[one.id()] = one.name();
  }
  const std::map<std::string, AccessUser> users(policy.users().begin(), policy.users().end());
  for (const auto& [name, user] : users) {
    std::string line =
        "user " + name + ", by " + (user.token_sha256().empty() ? "certificate:" : "token:");
    for (const std::string& role : user.roles()) line += " " + role;
    PrintLine(user.roles().empty() ? line + " no role" : line);
  }
  const std::map<std::string, AccessRole> roles(policy.roles().begin(), policy.roles().end());
  for (const auto& [name, role] : roles) {
    if (role.grants().empty()) PrintLine("role " + name + ": nothing");
    for (const AccessGrant& grant : role.grants()) {
      std::string line = "role " + name + ": ";
      line += AccessGrant::Right_IsValid(grant.right())
                  ? ToString(static_cast<access::Right>(grant.right()))
                  : "an unknown right";
      line += grant.prefix().empty()
                  ? ", all keys"
                  : ", prefix " + FormatBytes(TextFormat::kEscaped, grant.prefix());
      if (grant.has_keyspace()) line += " in keyspace " + names[grant.keyspace()];
      PrintLine(line);
    }
  }
  return {};
}

Status FillGrant(const AccessFlags& flags, ClientSession& session, AccessGrant* grant) {
  RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(flags.format));
  RUTILE_ASSIGN_OR_RETURN(*grant->mutable_prefix(), ParseBytes(format, flags.prefix));
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::uint32_t> keyspace, session.FindKeyspace());
  if (keyspace) grant->set_keyspace(*keyspace);
  grant->set_right(flags.right == "admin"   ? AccessGrant::ADMIN
                   : flags.right == "write" ? AccessGrant::WRITE
                                            : AccessGrant::READ);
  return {};
}

Status ChangeAccess(const AccessFlags& flags, ChangeAccessRequest::Kind kind) {
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  ChangeAccessRequest request;
  request.set_kind(kind);
  request.set_user(flags.user);
  request.set_role(flags.role);
  if (kind == ChangeAccessRequest::GRANT || kind == ChangeAccessRequest::REVOKE) {
    RUTILE_RETURN_IF_ERROR(FillGrant(flags, *session, request.mutable_grant()));
  }
  // The cluster learns its hash alone.
  const std::string token = crypto::ToHex(crypto::SecretBytes(32));
  if (flags.wants_token) request.set_token_sha256(crypto::Sha256(token));
  RUTILE_RETURN_IF_ERROR(
      session->Ask<OperatorDone>("/rutile.Operator/ChangeAccess", request, /*is_once=*/true)
          .status());
  if (flags.wants_token) PrintLine(token);
  // So that it holds on all nodes when the command ends, and not a second later. It is done anyway.
  static_cast<void>(
      CallMembers(*session, flags.client, "/rutile.Operator/GetSettings", "", Seconds(2)));
  return {};
}

}  // namespace

void AddAccess(CLI::App& app, int* exit_code) {
  CLI::App* access = app.add_subcommand("access", "Users, roles, and what they may do");
  access->require_subcommand(1);
  const auto flags = std::make_shared<AccessFlags>();
  const auto add = [&](const char* name, const char* what, std::function<Status()> action) {
    CLI::App* command = access->add_subcommand(name, what);
    flags->client.AddTo(*command);
    command->callback([action = std::move(action), exit_code] {
      if (const Status status = action(); !status.ok()) *exit_code = Fail(status);
    });
    return command;
  };
  const auto change = [&](const char* name, const char* what, ChangeAccessRequest::Kind kind) {
    return add(name, what, [flags, kind] { return ChangeAccess(*flags, kind); });
  };
  const auto user = [&](CLI::App* command) {
    command->add_option("USER", flags->user, "Name of the user")->required();
    return command;
  };
  const auto role = [&](CLI::App* command) {
    command->add_option("ROLE", flags->role, "Name of the role")->required();
    return command;
  };
  const auto keys = [&](CLI::App* command) {
    flags->client.AddKeyspaceTo(*command);
    command->add_option("--prefix", flags->prefix, "Of the keys (default: all)");
    command->add_option("--format", flags->format, "Of the prefix: text, hex or escaped")
        ->capture_default_str();
    return command;
  };
  add("show", "All users and roles", [flags] { return ShowAccess(*flags); });
  user(change("add-user", "Known by a certificate with that common name",
              ChangeAccessRequest::ADD_USER))
      ->add_flag("--token", flags->wants_token,
                 "By a new token instead, which is printed this once. An earlier one ends");
  user(change("remove-user", "At once", ChangeAccessRequest::REMOVE_USER));
  keys(role(change("grant", "Gives a role a right to keys", ChangeAccessRequest::GRANT)))
      ->add_option("RIGHT", flags->right, "Each includes those before it")
      ->check(CLI::IsMember({"read", "write", "admin"}))
      ->required();
  keys(role(change("revoke", "Takes a grant back", ChangeAccessRequest::REVOKE)));
  role(change("remove-role", "Its users lose it", ChangeAccessRequest::REMOVE_ROLE));
  role(user(change("assign", "Gives a user a role", ChangeAccessRequest::ASSIGN)));
  role(user(change("unassign", "Takes it back", ChangeAccessRequest::UNASSIGN)));
}

}  // namespace rutile::cmd
