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

// Selects which keys of a backup to restore, and where. Keys here have no keyspace prefix.
struct RestoreSelection {
  bool has_raw = true;
  bool has_transactional = true;
  std::string keyspace = {};       // Empty selects all keyspaces.
  std::string into_keyspace = {};  // Empty keeps the name of each keyspace.
  KeyRange range = {};
  std::string prefix = {};                    // Selects only keys with this prefix.
  std::optional<std::string> to_prefix = {};  // If set, it replaces `prefix` in restored keys.
};

// Restores the backup's keys in `keys`, replacing `prefix` with `to_prefix`, like a rewrite rule in
// BR. Keys and prefixes here include the keyspace prefix.
struct RewriteRule {
  bool is_raw = false;
  KeyRange keys = {};  // Invariant: every key in the range starts with `prefix`.
  std::string prefix = {};
  std::string to_prefix = {};

  std::string Rewrite(std::string_view key) const {
    return to_prefix + std::string(key.substr(prefix.size()));
  }
  bool AppliesTo(const BackupSpan& span) const;
  // Returns the range that `keys` is rewritten to.
  KeyRange TargetRange() const;
};

// Returns the id of the keyspace with the same name in the target cluster, creating it if
// necessary.
using KeyspaceIdResolver = std::function<Result<std::uint32_t>(const BackupKeyspace&)>;

// Returns the rules that restore `selection` into a cluster of API version `target`. Neither their
// source ranges nor their target ranges overlap.
//
// Stores accept keys in keyspaces that were never created. When everything is restored, such keys
// keep their keyspace id, unless a named keyspace of the backup is mapped to that id.
Result<std::vector<RewriteRule>> BuildRewriteRules(const BackupManifest& backup,
                                                   const RestoreSelection& selection,
                                                   codec::ApiVersion target,
                                                   const KeyspaceIdResolver& resolve_id);

}  // namespace rutile::backup
