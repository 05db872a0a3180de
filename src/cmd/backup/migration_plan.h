#pragma once

#include <optional>
#include <string>

#include "base/status.h"
#include "cmd/backup/copy_flags.h"

namespace rutile::cmd {

// What `rutile migrate start` leaves in its directory for the other subcommands. It names the files
// of credentials, but has none itself. See docs/internals/formats/copy-state.md.
struct MigrationPlan {
  // Returns nullopt if the directory has no plan.
  static Result<std::optional<MigrationPlan>> Load(const std::string& directory);
  // Fails if the directory has no plan.
  static Result<MigrationPlan> LoadExisting(const std::string& directory);
  Status Save(const std::string& directory) const;
  // Returns the name of the copy's state file for the current direction.
  const char* StateName() const { return is_way_back ? "back.state" : "copy.state"; }

  CopyFlags flags = {};  // They describe the current direction. Its overrides are not saved.
  // These three come from the migration::Survey.
  std::string identity = {};
  bool has_feed = false;
  bool has_ttls = false;
  bool is_way_back = false;
  bool has_switched = false;  // A cutover in the current direction has succeeded.
  // The source's checksum at that cutover. It has no pairs if it is unknown.
  copy::Checksum checksum = {};
};

}  // namespace rutile::cmd
