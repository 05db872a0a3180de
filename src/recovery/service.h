#pragma once

#include <vector>

#include "node/node.h"
#include "rpc/dispatch/methods.h"

namespace rutile::recovery {

inline constexpr const char* kSurveyMethod = "/rutile.Recovery/Survey";
inline constexpr const char* kStepMethod = "/rutile.Recovery/Step";

// Returns the nodes that were declared lost. The transport needs their addresses, because one that
// returns must be told that it was removed.
std::vector<placement::Member> FencedNodes(node::Node& node);

// Registers the RPC handlers that `rutile recover` calls on a node. `node` must outlive the server.
void RegisterRecoveryCalls(node::Node& node, rpc::Methods* methods);

}  // namespace rutile::recovery
