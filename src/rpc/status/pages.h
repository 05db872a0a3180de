#pragma once

#include <string>

// The HTML pages of the status port, assembled from the files in page/. Each page is one document
// that loads no other resource and polls the node that served it. Thread-safe.

namespace rutile::rpc {

// Returns the page that shows the whole cluster, from /cluster.
const std::string& ClusterPage();

// Returns the page that shows one node and its replicas, from /status.
const std::string& NodePage();

}  // namespace rutile::rpc
