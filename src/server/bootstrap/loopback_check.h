#pragma once

#include <optional>
#include <vector>

#include "base/diagnostics/problem.h"
#include "base/status.h"
#include "placement/placement.h"
#include "server/server_options.h"

// Finds loopback addresses in a cluster that spans several machines. The functions resolve host
// names, so they may block.
namespace rutile::server {

// Returns a warning if other machines cannot reach this node, or this node cannot reach another,
// because of a loopback address. It is not an error, since a local proxy may forward the traffic.
// `members` may include the node itself.
std::optional<Problem> FindLoopbackProblem(const ServerOptions& options,
                                           const std::vector<placement::Member>& members);

// Does the same check before the node starts, with the members from --cluster or from the data
// directory.
std::optional<Problem> FindLoopbackProblem(const ServerOptions& options);

// Returns an error if joining would put nodes of several machines into one cluster while one of
// them advertises a loopback address. No proxy can make that work.
Status CheckJoinIsRoutable(const ServerOptions& options,
                           const std::vector<placement::Member>& members);

}  // namespace rutile::server
