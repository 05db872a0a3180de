#include "access/policy_change.h"

#include <algorithm>

#include "proto/rutile/operator.pb.h"

namespace rutile::access {
namespace {

// The policy is one value in placement, which every node holds.
constexpr std::size_t kMostPolicyBytes = std::size_t{1} << 20;

// Names go into headers of HTTP and into logs.
Status CheckName(const char* what, const std::string& name) {
  const auto is_printable = [](char c) { return c >= ' ' && c <= '~'; };
  const bool is_trimmed = !name.empty() && name.front() != ' ' && name.back() != ' ';
  if (is_trimmed && name.size() <= 64 && std::ranges::all_of(name, is_printable)) return {};
  return Status(Code::kInvalidArgument, std::string("the name of a ") + what +
                                            " has 1 to 64 characters of printable ASCII");
}

Status Missing(const char* what, const std::string& name) {
  return Status(Code::kNotFound, std::string("there is no ") + what + " '" + name +
                                     "'; `rutile access show` lists them");
}

Status CheckGrant(const AccessGrant& grant, codec::ApiVersion api) {
  const auto refuse = [](const char* why) { return Status(Code::kInvalidArgument, why); };
  if (!AccessGrant::Right_IsValid(grant.right())) return refuse("there is no such right");
  if (grant.keyspace() > codec::kMaxKeyspaceId) return refuse("there is no such keyspace");
  if (api == codec::ApiVersion::kV1 && grant.has_keyspace()) {
    return refuse("a cluster of API version v1 has no keyspaces; leave --keyspace out");
  }
  if (api == codec::ApiVersion::kV2 && !grant.has_keyspace() && !grant.prefix().empty()) {
    return refuse("a prefix lies in a keyspace; name it with --keyspace");
  }
  return {};
}

// Whether there was one.
template <class Repeated, class Matches>
bool EraseFrom(Repeated* repeated, const Matches& matches) {
  const auto found = std::find_if(repeated->begin(), repeated->end(), matches);
  if (found == repeated->end()) return false;
  repeated->erase(found);
  return true;
}

bool TakeGrant(const AccessGrant& grant, AccessRole* role) {
  return EraseFrom(role->mutable_grants(), [&](const AccessGrant& other) {
    return other.has_keyspace() == grant.has_keyspace() && other.keyspace() == grant.keyspace() &&
           other.prefix() == grant.prefix();
  });
}

bool TakeRole(const std::string& role, AccessUser* user) {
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
      TakeGrant(change.grant(), &roles[role]);
      *roles[role].add_grants() = change.grant();
      return CheckName("role", role);
    case ChangeAccessRequest::REVOKE:
      if (!roles.contains(role)) return Missing("role", role);
      return TakeGrant(change.grant(), &roles[role]) ? Status()
                                                     : Missing("such grant in role", role);
    case ChangeAccessRequest::ASSIGN:
      if (!users.contains(user)) return Missing("user", user);
      if (!roles.contains(role)) return Missing("role", role);
      TakeRole(role, &users[user]);
      users[user].add_roles(role);
      return {};
    case ChangeAccessRequest::UNASSIGN:
      if (!users.contains(user)) return Missing("user", user);
      return TakeRole(role, &users[user]) ? Status() : Missing("such role of user", user);
    case ChangeAccessRequest::REMOVE_ROLE:
      for (auto& [name, one] : users) TakeRole(role, &one);
      return roles.erase(role) > 0 ? Status() : Missing("role", role);
    default: return Status(Code::kUnimplemented, "this node does not know such a change");
  }
}

}  // namespace

Result<std::string> Changed(const std::string& policy, const ChangeAccessRequest& change,
                            codec::ApiVersion api) {
  AccessPolicy next;
  if (!next.ParseFromString(policy)) {
    return Status(Code::kCorruption, "the users and roles of the cluster cannot be read");
  }
  RUTILE_RETURN_IF_ERROR(ApplyChange(change, api, &next));
  if (next.ByteSizeLong() > kMostPolicyBytes) {
    return Status(Code::kInvalidArgument, "users and roles would take more than 1 MiB together");
  }
  return next.SerializeAsString();
}

}  // namespace rutile::access
