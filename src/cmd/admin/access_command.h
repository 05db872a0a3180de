#pragma once

#include <string>

#include "base/status.h"
#include "cmd/client_session.h"

namespace rutile::cmd {

// The fields have the form of the arguments of `rutile access grant`.
struct UserGrant {
  std::string user = {};
  std::string right = {};
  std::string prefix = {};
  std::string format = {};
};

// Adds a user that a certificate identifies, with a role of the same name that has the grant, in
// the session's keyspace. It can be repeated, but fails if either exists with other permissions.
// Returns whether the user is new.
Result<bool> AddUserWithGrant(ClientSession& session, const UserGrant& grant);

}  // namespace rutile::cmd
