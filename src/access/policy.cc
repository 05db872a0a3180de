#include "access/policy.h"

#include <algorithm>

#include "codec/api_version.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::access {
namespace {

void AddGrant(const AccessGrant& grant, User* user) {
  // A right that a later version has added gives nothing here.
  if (!AccessGrant::Right_IsValid(grant.right())) return;
  const auto add = [&](const std::string& front) {
    user->grants.push_back({.right = static_cast<Right>(grant.right()),
                            .keys = KeyRange::WithPrefix(front + grant.prefix())});
  };
  if (!grant.has_keyspace()) return add({});
  if (grant.keyspace() > codec::kMaxKeyspaceId) return;
  add(codec::KeyspacePrefix(codec::KeyMode::kRaw, grant.keyspace()));
  add(codec::KeyspacePrefix(codec::KeyMode::kTransactional, grant.keyspace()));
}

}  // namespace

std::string_view ToString(Right right) {
  switch (right) {
    case Right::kRead: return "read";
    case Right::kWrite: return "write";
    case Right::kAdmin: return "admin";
  }
  RUTILE_UNREACHABLE();
}

bool User::May(Right right, const KeyRange& keys) const {
  return std::ranges::any_of(grants, [&](const Grant& grant) {
    return grant.right >= right && grant.keys.Contains(keys);
  });
}

bool User::May(Right right, std::string_view key) const {
  return std::ranges::any_of(
      grants, [&](const Grant& grant) { return grant.right >= right && grant.keys.Contains(key); });
}

Result<Policy> Policy::Decode(std::string_view bytes) {
  AccessPolicy stored;
  if (!stored.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return Status(Code::kCorruption, "the users and roles of the cluster cannot be read");
  }
  Policy policy;
  for (const auto& [name, user] : stored.users()) {
    Known& known = policy.users_[name];
    known = {.user = {.name = name}, .has_token = !user.token_sha256().empty()};
    if (known.has_token) policy.names_by_token_[user.token_sha256()] = name;
    for (const std::string& role : user.roles()) {
      const auto found = stored.roles().find(role);
      if (found == stored.roles().end()) continue;
      for (const AccessGrant& grant : found->second.grants()) AddGrant(grant, &known.user);
    }
  }
  return policy;
}

const User* Policy::FindByToken(std::string_view sha256) const {
  const auto found = names_by_token_.find(sha256);
  return found == names_by_token_.end() ? nullptr : FindByName(found->second);
}

const User* Policy::FindByCertificate(std::string_view name) const {
  const auto found = users_.find(name);
  return found == users_.end() || found->second.has_token ? nullptr : &found->second.user;
}

const User* Policy::FindByName(std::string_view name) const {
  const auto found = users_.find(name);
  return found == users_.end() ? nullptr : &found->second.user;
}

}  // namespace rutile::access
