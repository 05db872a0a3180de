#pragma once

#include <string>
#include <vector>

#include "base/key_range.h"
#include "job/cluster.h"
#include "proto/rutile/backup.pb.h"

namespace rutile::backup {

// Some keys of a cluster, as a user names them. The default is all keys.
struct KeySelection {
  bool has_raw = true;
  bool has_transactional = true;
  std::string keyspace = {};  // An empty name selects all keyspaces.
  KeyRange range = {};        // It has no keyspace prefix.
};

// Returns the selected ranges as requests carry them, the raw one first. The error is
// kInvalidArgument if the keyspace does not exist, or if a range in API V2 lacks one.
Result<std::vector<BackupRange>> RangesOf(job::Cluster& cluster, const KeySelection& selection);

// Returns all keys of one kind.
BackupRange AllKeys(codec::ApiVersion api, bool is_raw);

}  // namespace rutile::backup
