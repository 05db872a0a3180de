#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "codec/api_version.h"
#include "proto/rutile/backup.pb.h"

namespace rutile::backup {

// What a user wants of a backup, and where. Keys are without their keyspace.
struct Choice {
  bool has_raw = true;
  bool has_transactional = true;
  std::string keyspace = {};       // Empty: all.
  std::string into_keyspace = {};  // Empty: one of the same name.
  KeyRange range = {};
  std::string prefix = {};                    // Only keys that have it.
  std::optional<std::string> to_prefix = {};  // Takes its place.
};

// Keys of a backup, and what they are called when they are restored.
struct Rule {
  bool is_raw = false;
  KeyRange keys = {};  // All have `prefix`.
  std::string prefix = {};
  std::string to_prefix = {};

  std::string Renamed(std::string_view key) const {
    return to_prefix + std::string(key.substr(prefix.size()));
  }
  KeyRange Target() const;
};

// The id that a keyspace has in the cluster; one of that name is made if there is none.
using KeyspaceInTarget = std::function<Result<std::uint32_t>(const BackupKeyspace&)>;

// They overlap neither before nor after. Stores take keys of keyspaces that were never made: where
// all keyspaces are restored these keep their ids, unless a keyspace of the backup gets that id.
Result<std::vector<Rule>> RulesFor(const BackupManifest& backup, const Choice& choice,
                                   codec::ApiVersion target, const KeyspaceInTarget& id_of);

}  // namespace rutile::backup
