#pragma once

#include <memory>
#include <utility>

#include "api/pd_http/pd_api.h"
#include "api/pd_http/store_caller.h"
#include "node/node.h"
#include "transport/http/server.h"

namespace rutile::rpc {

// Returns the part of PD's HTTP API that Rutile supports; docs/reference/pd-http.md lists the
// routes. With `options.guard`, every request must come from a known user. `node` must outlive the
// service.
HttpService NewPdService(node::Node& node, const PdApiOptions& options);

// Returns a handler that calls `serve` with `*stores` and the request.
template <class Serve>
HttpHandler WithStores(std::shared_ptr<StoreCaller> stores, Serve serve) {
  return [stores = std::move(stores), serve = std::move(serve)](const HttpRequest& request) {
    return serve(*stores, request);
  };
}

// Returns the region whose id is the first capture of the request.
Result<placement::Route> FindRouteInPath(StoreCaller& stores, const HttpRequest& request);

// Serves a POST of `config` or `config/schedule` that has the parameter ttlSecond.
Result<HttpResponse> SetTemporaryConfig(node::Node& node, const HttpRequest& request);

// These add one group of routes each. NewPdService calls all of them.
void AddPdNodeRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);
void AddPdStoreSettingRoutes(PdApi& api, node::Node& node);
void AddPdOperatorRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);
void AddPdSafePointRoutes(PdApi& api, node::Node& node);
void AddPdTimestampRoutes(PdApi& api, node::Node& node);
void AddPdPauseRoutes(PdApi& api, node::Node& node);
void AddPdConfigRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);
void AddPdRegionRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);
void AddPdRegionCheckRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);
void AddPdHotRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);
void AddPdRuleRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);
void AddPdLabelRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);
void AddPdAffinityRoutes(PdApi& api, node::Node& node);
void AddPdKeyspaceRoutes(PdApi& api, node::Node& node);
void AddPdControllerRoutes(PdApi& api, node::Node& node);
void AddPdResolvedTsRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores);

}  // namespace rutile::rpc
