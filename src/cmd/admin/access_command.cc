// Implements `rutile access`, which manages users and roles. See docs/operations/access.md.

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
      session->CallPlacement<AccessPolicy>("/rutile.Operator/GetAccess", GetAccessRequest()));
  const auto keyspaces = session->CallPlacement<keyspacepb::GetAllKeyspacesResponse>(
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
  // Only the hash of the token is sent to the cluster.
  const std::string token = crypto::ToHex(crypto::SecureRandomBytes(32));
  if (flags.wants_token) request.set_token_sha256(crypto::Sha256(token));
  RUTILE_RETURN_IF_ERROR(
      session
          ->CallPlacement<OperatorDone>("/rutile.Operator/ChangeAccess", request, /*is_once=*/true)
          .status());
  if (flags.wants_token) PrintLine(token);
  // GetSettings makes each node catch up with placement, so the change is in effect everywhere when
  // the command exits and not a second later. The change is already committed, so errors are
  // ignored.
  static_cast<void>(
      CallMembers(*session, flags.client, "/rutile.Operator/GetSettings", "", Seconds(2)));
  return {};
}

}  // namespace

void AddAccess(CLI::App& app, int* exit_code) {
  CLI::App* access = app.add_subcommand("access", "Manage users, roles and permissions");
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
    command->add_option("--prefix", flags->prefix,
                        "Key prefix that the grant covers (default: all keys)");
    command->add_option("--format", flags->format, "Encoding of --prefix: text, hex or escaped")
        ->capture_default_str();
    return command;
  };
  add("show", "List all users and roles", [flags] { return ShowAccess(*flags); });
  user(change("add-user", "Add a user, authenticated by a client certificate with that common name",
              ChangeAccessRequest::ADD_USER))
      ->add_flag("--token", flags->wants_token,
                 "Authenticate by a new token instead, which is printed only once and replaces any "
                 "previous one");
  user(change("remove-user", "Remove a user", ChangeAccessRequest::REMOVE_USER));
  keys(role(change("grant",
                   "Grant a role a permission on a set of keys, creating the role if needed",
                   ChangeAccessRequest::GRANT)))
      ->add_option("RIGHT", flags->right,
                   "Permission to grant; write includes read, and admin includes both")
      ->check(CLI::IsMember({"read", "write", "admin"}))
      ->required();
  keys(role(change("revoke", "Revoke a role's grant for the given keyspace and prefix",
                   ChangeAccessRequest::REVOKE)));
  role(change("remove-role", "Remove a role and unassign it from all users",
              ChangeAccessRequest::REMOVE_ROLE));
  role(user(change("assign", "Assign a role to a user", ChangeAccessRequest::ASSIGN)));
  role(user(change("unassign", "Remove a role from a user", ChangeAccessRequest::UNASSIGN)));
}

}  // namespace rutile::cmd
