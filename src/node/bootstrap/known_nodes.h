#pragma once

#include <vector>

#include "base/status.h"
#include "env/env.h"
#include "placement/placement.h"

namespace rutile::node {

// The contents of the file NODES: the cluster's members as this node last saw them, so that it can
// restart without --cluster or --join. Earlier versions ignore the file.
struct KnownNodes {
  std::vector<placement::Member> nodes = {};  // All members, including this node.
  bool is_removed = false;                    // This node was removed from the cluster.

  friend bool operator==(const KnownNodes&, const KnownNodes&) = default;
};

// Fails with kNotFound if the directory is new or was written by an earlier version.
Result<KnownNodes> LoadKnownNodes(FileSystem& files);
// Replaces the file atomically and durably.
Status SaveKnownNodes(FileSystem& files, const KnownNodes& known);

}  // namespace rutile::node
