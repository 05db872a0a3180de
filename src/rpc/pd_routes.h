#pragma once

#include <functional>
#include <memory>

#include "node/node.h"

namespace httplib {
class Server;
}

namespace rutile::rpc {

// What tools ask of TiKV's placement driver over HTTP: who the members and stores are, where
// regions lie, and that a store is to lead nothing or to be emptied. docs/operations/nodes.md.
//
// Where connections are encrypted or `is_guarded` says so, changes are refused: over HTTP nobody
// shows who he is. What is returned lives as long as the server.
std::shared_ptr<void> AddPdRoutes(httplib::Server& server, node::Node& node, bool is_encrypted,
                                  std::function<bool()> is_guarded);

}  // namespace rutile::rpc
