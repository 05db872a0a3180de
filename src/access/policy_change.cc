#include "access/policy_change.h"

#include <algorithm>

#include "proto/rutile/operator.pb.h"

namespace rutile::access {
namespace {

// The policy is a single value in placement, and every node keeps a copy of it.
constexpr std::size_t kMaxPolicyBytes = std::size_t{1} << 20;

// Names are restricted because they appear in HTTP headers and in logs.
Status CheckName(const char* what, const std::string& name) {
  const auto is_printable = [](char c) { return c >= ' ' && c <= '~'; };
  const bool is_trimmed = !name.empty() && name.front() != ' ' && name.back() != ' ';
  if (is_trimmed && name.size() <= 64 && std::ranges::all_of(name, is_printable)) return {};
  return Status(
      Code::kInvalidArgument,
      std::string("the name of a ") + what +
          " must be 1 to 64 printable ASCII characters, with no leading or trailing space");
}

Status Missing(const char* what, const std::string& name) {
  return Status(Code::kNotFound, std::string("there is no ") + what + " '" + name +
                                     "'; `rutile access show` lists them");
}

Status CheckGrant(const AccessGrant& grant, codec::ApiVersion api) {
  const auto invalid = [](const char* why) { return Status(Code::kInvalidArgument, why); };
  if (!AccessGrant::Right_IsValid(grant.right())) return invalid("there is no such right");
  if (grant.right() == AccessGrant::BACKUP && (grant.has_keyspace() || !grant.prefix().empty())) {
    return invalid("the right backup applies to all keys; omit --prefix and --keyspace");
  }
  if (grant.keyspace() > codec::kMaxKeyspaceId) return invalid("there is no such keyspace");
  if (api == codec::ApiVersion::kV1 && grant.has_keyspace()) {
    return invalid("a cluster with API version v1 has no keyspaces; omit --keyspace");
  }
  if (api == codec::ApiVersion::kV2 && !grant.has_keyspace() && !grant.prefix().empty()) {
    return invalid("with API version v2 a prefix needs a keyspace; specify --keyspace");
  }
  return {};
}

// Erases the first matching element, and returns whether there was one.
template <class Repeated, class Matches>
bool EraseFrom(Repeated* repeated, const Matches& matches) {
  const auto found = std::find_if(repeated->begin(), repeated->end(), matches);
  if (found == repeated->end()) return false;
  repeated->erase(found);
  return true;
}

bool RemoveGrant(const AccessGrant& grant, AccessRole* role) {
  return EraseFrom(role->mutable_grants(), [&](const AccessGrant& other) {
    return other.has_keyspace() == grant.has_keyspace() && other.keyspace() == grant.keyspace() &&
           other.prefix() == grant.prefix();
  });
}

bool RemoveRole(const std::string& role, AccessUser* user) {
  return EraseFrom(user->mutable_roles(), [&](const std::string& other) { return other == role; });
}

Status ApplyChange(const ChangeAccessRequest& change, codec::ApiVersion api, AccessPolicy* policy) {
  auto& users = *policy->mutable_users();
  auto& roles = *policy->mutable_roles();
  const std::string& user = change.user();
  const std::string& role = change.role();
  switch (change.kind()) {
    case ChangeAccessRequest::ADD_USER:
      users[user].set_token_sha256(change.token_sha256());
      return CheckName("user", user);
    case ChangeAccessRequest::REMOVE_USER:
      return users.erase(user) > 0 ? Status() : Missing("user", user);
    case ChangeAccessRequest::GRANT:
      RUTILE_RETURN_IF_ERROR(CheckGrant(change.grant(), api));
      RemoveGrant(change.grant(), &roles[role]);
      *roles[role].add_grants() = change.grant();
      return CheckName("role", role);
    case ChangeAccessRequest::REVOKE:
      if (!roles.contains(role)) return Missing("role", role);
      return RemoveGrant(change.grant(), &roles[role]) ? Status()
                                                       : Missing("such grant in role", role);
    case ChangeAccessRequest::ASSIGN:
      if (!users.contains(user)) return Missing("user", user);
      if (!roles.contains(role)) return Missing("role", role);
      RemoveRole(role, &users[user]);
      users[user].add_roles(role);
      return {};
    case ChangeAccessRequest::UNASSIGN:
      if (!users.contains(user)) return Missing("user", user);
      return RemoveRole(role, &users[user]) ? Status() : Missing("such role of user", user);
    case ChangeAccessRequest::REMOVE_ROLE:
      for (auto& [name, one] : users) RemoveRole(role, &one);
      return roles.erase(role) > 0 ? Status() : Missing("role", role);
    default:
      return Status(Code::kUnimplemented, "this node does not support this kind of access change");
  }
}

}  // namespace

Result<std::string> ApplyPolicyChange(const std::string& policy, const ChangeAccessRequest& change,
                                      codec::ApiVersion api) {
  AccessPolicy next;
  if (!next.ParseFromString(policy)) {
    return Status(Code::kCorruption,
                  "the cluster's access policy (users and roles) cannot be decoded");
  }
  RUTILE_RETURN_IF_ERROR(ApplyChange(change, api, &next));
  if (next.ByteSizeLong() > kMaxPolicyBytes) {
    return Status(Code::kInvalidArgument,
                  "the access policy (users and roles) would exceed its limit of 1 MiB");
  }
  return next.SerializeAsString();
}

}  // namespace rutile::access
