#pragma once

#include <string>

namespace rutile::rpc {

// A page that shows the whole cluster, from /cluster of the node that serves it, and needs nothing
// else.
const std::string& ClusterPage();

}  // namespace rutile::rpc
