#pragma once

#include <map>
#include <string>
#include <vector>

#include "admin/members.h"

namespace rutile::admin {

// The build of each node as one word, by store id: "0.1.0+bc2bb80d" for a release and its commit,
// "older" in place of the release for a build that does not report it, or "unknown".
using NodeVersions = std::map<StoreId, std::string>;

// Returns the versions of all `members`, from their statuses. A node that does not respond has the
// last version that any other node has received from it.
NodeVersions FindNodeVersions(const std::vector<Member>& members);

inline constexpr char kUnknownNodeVersion[] = "unknown";

}  // namespace rutile::admin
