#include "access/policy.h"

#include <algorithm>

#include "codec/api_version.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::access {
namespace {

// Adds `grant` to `user`. A grant in a keyspace becomes two, one for its raw keys and one for its
// transactional keys. A grant without a keyspace applies to the prefix as it is.
void AddGrant(const AccessGrant& grant, User* user) {
  // A right that only a newer version knows grants nothing.
  if (!AccessGrant::Right_IsValid(grant.right())) return;
  if (grant.right() == AccessGrant::BACKUP) {
    user->may_back_up = true;
    return user->grants.push_back({.right = Right::kRead});
  }
  const auto add = [&](const std::string& keyspace_prefix) {
    user->grants.push_back({.right = static_cast<Right>(grant.right()),
                            .keys = KeyRange::WithPrefix(keyspace_prefix + grant.prefix())});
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

bool User::HasRight(Right right, const KeyRange& keys) const {
  return std::ranges::any_of(grants, [&](const Grant& grant) {
    return grant.right >= right && grant.keys.Contains(keys);
  });
}

bool User::HasRight(Right right, std::string_view key) const {
  return std::ranges::any_of(
      grants, [&](const Grant& grant) { return grant.right >= right && grant.keys.Contains(key); });
}

Result<Policy> Policy::Decode(std::string_view bytes) {
  AccessPolicy stored;
  if (!stored.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return Status(Code::kCorruption,
                  "the cluster's access policy (users and roles) cannot be decoded");
  }
  Policy policy;
  for (const auto& [name, user] : stored.users()) {
    Entry& entry = policy.users_[name];
    entry = {.user = {.name = name}, .has_token = !user.token_sha256().empty()};
    if (entry.has_token) policy.names_by_token_[user.token_sha256()] = name;
    for (const std::string& role : user.roles()) {
      const auto found = stored.roles().find(role);
      if (found == stored.roles().end()) continue;
      for (const AccessGrant& grant : found->second.grants()) AddGrant(grant, &entry.user);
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
