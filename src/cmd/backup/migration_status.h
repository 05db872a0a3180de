#pragma once

#include <string>

#include "base/status.h"
#include "cmd/client_session.h"

namespace rutile::cmd {

// Returns the endpoints of one side of a migration, followed by its keyspace if it has one.
std::string NameOfSide(const ClientFlags& side);

// Returns whether a subcommand holds the lock `name` of the migration in `directory`. It writes
// nothing, and shares the lock for an instant, so those who want the lock must try more than once.
bool IsMigrationLockHeld(const std::string& directory, const std::string& name);

// Implements `rutile migrate status`. It reads only `directory`, so it works during an outage.
Status PrintMigrationStatus(const std::string& directory, bool as_json);

}  // namespace rutile::cmd
