// Implements `rutile access`, which manages users and roles. See docs/operate/access.md.

#include "cmd/admin/access_command.h"

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <vector>

#include "access/policy.h"
#include "access/policy_change.h"
#include "base/hex.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "crypto/digest.h"
#include "proto/keyspacepb.pb.h"
#include "proto/rutile/operator.pb.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

struct AccessFlags {
  ClientFlags client = {};
  std::string user = {};
  std::string role = {};
  std::string right = "read";
  std::string prefix = {};
  std::string format = "text";
  bool wants_token = false;
  bool as_json = false;
  bool is_dry_run = false;
};

using KeyspaceNames = std::map<std::uint32_t, std::string>;

// Describes a grant. Its prefix is escaped, and its keyspace is null if it names none.
OrderedJson GrantJson(const AccessGrant& grant, const KeyspaceNames& names) {
  OrderedJson json = {{"right", "an unknown right"},
                      {"prefix", FormatBytes(TextFormat::kEscaped, grant.prefix())},
                      {"keyspace", nullptr}};
  if (grant.right() == AccessGrant::BACKUP) {
    json["right"] = "backup";
  } else if (AccessGrant::Right_IsValid(grant.right())) {
    json["right"] = ToString(static_cast<access::Right>(grant.right()));
  }
  if (grant.has_keyspace()) {
    const auto name = names.find(grant.keyspace());
    json["keyspace"] = name == names.end() ? std::to_string(grant.keyspace()) : name->second;
  }
  return json;
}

// Lists the users and the roles, each sorted by name.
OrderedJson PolicyJson(const AccessPolicy& policy, const KeyspaceNames& names) {
  OrderedJson json = {{"users", OrderedJson::array()}, {"roles", OrderedJson::array()}};
  const std::map<std::string, AccessUser> users(policy.users().begin(), policy.users().end());
  for (const auto& [name, user] : users) {
    json["users"].push_back(
        {{"name", name},
         {"authentication", user.token_sha256().empty() ? "certificate" : "token"},
         {"roles", std::vector<std::string>(user.roles().begin(), user.roles().end())}});
  }
  const std::map<std::string, AccessRole> roles(policy.roles().begin(), policy.roles().end());
  for (const auto& [name, role] : roles) {
    OrderedJson grants = OrderedJson::array();
    for (const AccessGrant& grant : role.grants()) grants.push_back(GrantJson(grant, names));
    json["roles"].push_back({{"name", name}, {"grants", std::move(grants)}});
  }
  return json;
}

// Prints the result of PolicyJson() as text.
void PrintPolicy(const OrderedJson& policy) {
  for (const OrderedJson& user : policy["users"]) {
    std::string line =
        "user " + user.value("name", "") + ", by " + user.value("authentication", "") + ":";
    for (const OrderedJson& role : user["roles"]) line += " " + role.get<std::string>();
    PrintLine(user["roles"].empty() ? line + " no role" : line);
  }
  for (const OrderedJson& role : policy["roles"]) {
    const std::string label = "role " + role.value("name", "") + ": ";
    if (role["grants"].empty()) PrintLine(label + "nothing");
    for (const OrderedJson& grant : role["grants"]) {
      const std::string prefix = grant.value("prefix", "");
      std::string line = label + grant.value("right", "");
      line += prefix.empty() ? ", all keys" : ", prefix " + prefix;
      if (!grant["keyspace"].is_null()) line += " in keyspace " + grant.value("keyspace", "");
      PrintLine(line);
    }
  }
}

Result<AccessPolicy> FetchPolicy(ClientSession& session) {
  return session.CallPlacement<AccessPolicy>("/rutile.Operator/GetAccess", GetAccessRequest());
}

Status ShowAccess(const AccessFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const AccessPolicy policy, FetchPolicy(session));
  const auto keyspaces = session.CallPlacement<keyspacepb::GetAllKeyspacesResponse>(
      "/keyspacepb.Keyspace/GetAllKeyspaces", keyspacepb::GetAllKeyspacesRequest());
  KeyspaceNames names;
  if (keyspaces.ok()) {
    for (const auto& one : keyspaces.value().keyspaces()) names[one.id()] = one.name();
  }
  (flags.as_json ? PrintJson<OrderedJson> : PrintPolicy)(PolicyJson(policy, names));
  return {};
}

Status FillGrant(const AccessFlags& flags, ClientSession& session, AccessGrant* grant) {
  RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(flags.format));
  RUTILE_ASSIGN_OR_RETURN(*grant->mutable_prefix(), ParseBytes(format, flags.prefix));
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::uint32_t> keyspace, session.FindGivenKeyspace());
  if (keyspace) grant->set_keyspace(*keyspace);
  grant->set_right(flags.right == "admin"    ? AccessGrant::ADMIN
                   : flags.right == "write"  ? AccessGrant::WRITE
                   : flags.right == "backup" ? AccessGrant::BACKUP
                                             : AccessGrant::READ);
  return {};
}

// Describes the removal of the user or the role that `flags` name.
Status PreviewAccessRemoval(const AccessFlags& flags, const AccessPolicy& policy) {
  if (const auto user = policy.users().find(flags.user); user != policy.users().end()) {
    return PrintDryRun(
        fmt::format("remove user {} with {} roles", flags.user, user->second.roles_size()));
  }
  if (const auto role = policy.roles().find(flags.role); role != policy.roles().end()) {
    return PrintDryRun(
        fmt::format("remove role {} with {} grants", flags.role, role->second.grants_size()));
  }
  return Status(Code::kNotFound,
                flags.user + flags.role + " does not exist; see `rutile access show`");
}

// Adding a user again changes how that user authenticates, which locks out the current credentials.
bool ChangesAuthentication(const AccessFlags& flags, const AccessPolicy& policy) {
  const auto user = policy.users().find(flags.user);
  return user != policy.users().end() && user->second.token_sha256().empty() == flags.wants_token;
}

bool HasAdministrator(const std::string& encoded) {
  const Result<access::Policy> policy = access::Policy::Decode(encoded);
  AccessPolicy stored;
  if (!policy.ok() || !stored.ParseFromString(encoded)) return false;
  return std::ranges::any_of(stored.users(), [&](const auto& user) {
    return policy.value().FindByName(user.first)->HasRight(access::Right::kAdmin, KeyRange());
  });
}

bool RemovesLastAdministrator(const ChangeAccessRequest& request, const AccessPolicy& policy) {
  const std::string before = policy.SerializeAsString();
  // A grant on all keys is the same in both API versions.
  const auto after = access::ApplyPolicyChange(before, request, codec::ApiVersion::kV1);
  return after.ok() && HasAdministrator(before) && !HasAdministrator(after.value());
}

Status ChangeAccess(const AccessFlags& flags, ClientSession& session,
                    ChangeAccessRequest::Kind kind) {
  // A change is sent even if this fails, so that the audit log shows what was denied.
  const Result<AccessPolicy> fetched = FetchPolicy(session);
  if (flags.is_dry_run) RUTILE_RETURN_IF_ERROR(fetched.status());
  const AccessPolicy policy = fetched.ok() ? fetched.value() : AccessPolicy();
  ChangeAccessRequest request;
  request.set_kind(kind);
  request.set_user(flags.user);
  request.set_role(flags.role);
  if (kind == ChangeAccessRequest::GRANT || kind == ChangeAccessRequest::REVOKE) {
    RUTILE_RETURN_IF_ERROR(FillGrant(flags, session, request.mutable_grant()));
  }
  const bool removes_last_admin = RemovesLastAdministrator(request, policy);
  if (flags.is_dry_run) {
    if (removes_last_admin) PrintWarning("no administrator would be left");
    return PreviewAccessRemoval(flags, policy);
  }
  // Only the hash of the token is sent to the cluster.
  const std::string token = ToHex(crypto::SecureRandomBytes(32));
  if (flags.wants_token) request.set_token_sha256(crypto::Sha256(token));
  RUTILE_RETURN_IF_ERROR(
      session
          .CallPlacement<OperatorDone>("/rutile.Operator/ChangeAccess", request, /*is_once=*/true)
          .status());
  if (kind == ChangeAccessRequest::ADD_USER && ChangesAuthentication(flags, policy)) {
    PrintWarning(fmt::format("user {} exists already, and can no longer authenticate by {}",
                             flags.user, flags.wants_token ? "certificate" : "token"));
  }
  if (removes_last_admin) {
    PrintWarning(
        "no administrator is left; to add one while access control is on, pass a node's secret "
        "file to `rutile access` as --token-file");
  }
  if (flags.as_json) {
    PrintJson(OrderedJson{{"user", flags.user},
                          {"token", flags.wants_token ? OrderedJson(token) : OrderedJson()}});
  } else if (flags.wants_token) {
    PrintLine(token);
  }
  // GetSettings makes each node catch up with placement, so the change is in effect everywhere when
  // the command exits and not a second later. The change is already committed, so errors are
  // ignored.
  static_cast<void>(session.members().CallAll("/rutile.Operator/GetSettings", "", Seconds(2)));
  return {};
}

// Returns whether the user or the role `name` has more than AddUserWithGrant() would give it.
bool HasOtherRights(const AccessPolicy& policy, const std::string& name,
                    const AccessGrant& wanted) {
  const auto user = policy.users().find(name);
  const auto role = policy.roles().find(name);
  const auto is_other_grant = [&](const AccessGrant& grant) {
    return grant.SerializeAsString() != wanted.SerializeAsString();
  };
  if (role != policy.roles().end() && std::ranges::any_of(role->second.grants(), is_other_grant))
    return true;
  return user != policy.users().end() &&
         (!user->second.token_sha256().empty() ||
          std::ranges::count(user->second.roles(), name) != user->second.roles_size());
}

}  // namespace

Result<bool> AddUserWithGrant(ClientSession& session, const UserGrant& grant) {
  const AccessFlags flags{.user = grant.user,
                          .role = grant.user,
                          .right = grant.right,
                          .prefix = grant.prefix,
                          .format = grant.format};
  AccessGrant wanted;
  RUTILE_RETURN_IF_ERROR(FillGrant(flags, session, &wanted));
  RUTILE_ASSIGN_OR_RETURN(const AccessPolicy policy, FetchPolicy(session));
  if (HasOtherRights(policy, grant.user, wanted)) {
    return Status(Code::kAlreadyExists,
                  "a user or role '" + grant.user +
                      "' exists with other permissions, which the certificate "
                      "would get too; choose another name, or change them with `rutile access`");
  }
  for (const ChangeAccessRequest::Kind kind :
       {ChangeAccessRequest::GRANT, ChangeAccessRequest::ADD_USER, ChangeAccessRequest::ASSIGN}) {
    RUTILE_RETURN_IF_ERROR(ChangeAccess(flags, session, kind));
  }
  return !policy.users().contains(grant.user);
}

void AddAccess(CLI::App& app, int* exit_code) {
  CLI::App* access = app.add_subcommand("access", "Manage users, roles and permissions");
  const auto flags = std::make_shared<AccessFlags>();
  const auto change = [&](const char* name, const char* what, ChangeAccessRequest::Kind kind) {
    bool* const as_json = kind == ChangeAccessRequest::ADD_USER ? &flags->as_json : nullptr;
    return AddSessionCommand(
        *access, name, what, &flags->client, as_json,
        [flags, kind](ClientSession& session) { return ChangeAccess(*flags, session, kind); },
        exit_code);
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
    AddFormat(*command, &flags->format, "--prefix");
    return command;
  };
  AddSessionCommand(*access, "show", "List all users and roles", flags, ShowAccess, exit_code);
  user(change("add-user", "Add a user, authenticated by a client certificate with that common name",
              ChangeAccessRequest::ADD_USER))
      ->add_flag("--token", flags->wants_token,
                 "Authenticate by a new token instead, which is printed only once and replaces any "
                 "previous one");
  AddDryRun(*user(change("remove-user", "Remove a user", ChangeAccessRequest::REMOVE_USER)),
            &flags->is_dry_run);
  keys(role(change("grant",
                   "Grant a role a permission on a set of keys, creating the role if needed",
                   ChangeAccessRequest::GRANT)))
      ->add_option("RIGHT", flags->right,
                   "Permission to grant; write includes read, and admin includes both")
      ->check(CLI::IsMember({"read", "write", "admin", "backup"}))
      ->required();
  keys(role(change("revoke", "Revoke a role's grant for the given keyspace and prefix",
                   ChangeAccessRequest::REVOKE)));
  AddDryRun(*role(change("remove-role", "Remove a role and unassign it from all users",
                         ChangeAccessRequest::REMOVE_ROLE)),
            &flags->is_dry_run);
  role(user(change("assign", "Assign a role to a user", ChangeAccessRequest::ASSIGN)));
  role(user(change("unassign", "Remove a role from a user", ChangeAccessRequest::UNASSIGN)));
}

}  // namespace rutile::cmd
