#pragma once

#include <vector>

#include "base/status.h"
#include "env/env.h"
#include "placement/placement.h"

namespace rutile::node {

// What a node remembers of its cluster beside its identity, so that it can start again without
// being told: the file NODES. Earlier versions do not look at it.
struct KnownNodes {
  std::vector<placement::Member> nodes = {};  // All of them, itself among them.
  bool is_removed = false;                    // It is none of them any more.

  friend bool operator==(const KnownNodes&, const KnownNodes&) = default;
};

// kNotFound: the directory is new, or of an earlier version.
Result<KnownNodes> LoadKnownNodes(FileSystem& files);
// Durably and in one step.
Status SaveKnownNodes(FileSystem& files, const KnownNodes& known);

}  // namespace rutile::node
