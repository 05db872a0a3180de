#pragma once

#include "node/node.h"
#include "rpc/http/server.h"
#include "rpc/pd_api/pd_api.h"

namespace rutile::rpc {

// Returns the part of PD's HTTP API that Rutile supports; docs/operations/nodes.md lists the
// routes. With `options.guard`, every request must come from a known user. `node` must outlive the
// service.
HttpService NewPdService(node::Node& node, const PdApiOptions& options);

// These add one group of routes each. NewPdService calls all of them.
void AddPdNodeRoutes(PdApi& api, node::Node& node);
void AddPdRegionRoutes(PdApi& api, const placement::Placement& placement);
void AddPdRuleRoutes(PdApi& api, node::Node& node);
void AddPdKeyspaceRoutes(PdApi& api, node::Node& node);
void AddPdResolvedTsRoutes(PdApi& api, node::Node& node);

}  // namespace rutile::rpc
