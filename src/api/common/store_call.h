#pragma once

#include <memory>
#include <string>
#include <utility>

#include "api/common/admission_gate.h"
#include "api/common/convert.h"
#include "api/common/request_exit.h"
#include "api/common/request_validation.h"
#include "base/task.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Returns the route of any request of tikvpb.Tikv. It is empty if the request concerns no region.
template <class Request>
const kvrpcpb::Context& RouteOf(const Request& request) {
  if constexpr (requires { request.context(); }) return request.context();
  return kvrpcpb::Context::default_instance();
}

// Returns the gRPC status of a call whose response is complete.
template <class Request, class Response>
Status CallStatusOf(const Request& /*request*/, const Response& /*response*/) {
  return {};
}

// The Rust client overlooks a raw scan's error pair, and with API V2 panics when it strips the
// keyspace from the pair's empty key. Unlike Rutile's client, which needs that pair, it sends no
// cluster id.
inline Status CallStatusOf(const kvrpcpb::RawScanRequest& request,
                           const kvrpcpb::RawScanResponse& response) {
  const kvrpcpb::Context& route = request.context();
  if (route.api_version() != kvrpcpb::V2 || route.cluster_id() != 0) return {};
  for (const kvrpcpb::KvPair& pair : response.kvs()) {
    if (pair.has_error()) return Status(Code::kFailedPrecondition, pair.error().abort());
  }
  return {};
}

// Registers a method of `service` as the unary call `name` of tikvpb.Tikv. The method fills the
// response and then runs its callback, after which it may take the client's identity. The call
// checks the cluster id, passes through admission if it is a GatedRequest, and ends in RequestExit.
// `config` outlives the server.
template <class Service, class Request, class Response, class... Caller>
void HandleStoreCall(Methods* methods, const char* name, const ServingConfig& config,
                     Service* service,
                     void (Service::*call)(const RequestContext&, const Request&, Response*, Task,
                                           Caller...)) {
  const auto serve = [service, call, &config](const Request& request, Response* response,
                                              Done done) {
    if (Status status = ClusterCheck{config.cluster}(request); !status.ok()) {
      return done(std::move(status));
    }
    const store::RegionAccess& regions = service->regions();
    RequestContext context = ContextOf(RouteOf(request), regions.clock().Now());
    context.trace = done.trace();
    if constexpr (!ReadRequest<Request>) context.call = done.interruptible();
    [[maybe_unused]] const std::shared_ptr<const transport::Caller> caller = done.caller();
    [[maybe_unused]] const std::uintptr_t connection = done.connection();
    Task finish = [exit = RequestExit(regions, RouteOf(request), ReadRequest<Request>), &request,
                   response, done = std::move(done)]() mutable {
      exit.Apply(response);
      done(CallStatusOf(request, *response));
    };
    if constexpr (GatedRequest<Request>) {
      const AdmissionGate* const gate = config.gate;
      const auto ticket = gate == nullptr
                              ? AdmissionGate::Ticket{.is_admitted = true}
                              : gate->Check(request, {caller.get(), connection}, &context);
      if (!ticket.is_admitted) {
        return gate->Wait(ticket, context.trace,
                          [service, call, context, &request, response,
                           finish = std::move(finish)](const errorpb::Error* error) mutable {
                            if (error == nullptr) {
                              return (service->*call)(context, request, response,
                                                      std::move(finish));
                            }
                            *response->mutable_region_error() = *error;
                            finish();
                          });
      }
    }
    (service->*call)(context, request, response, std::move(finish), Caller(caller)...);
  };
  methods->Handle<Request, Response>(std::string("/tikvpb.Tikv/") + name, serve);
}

}  // namespace rutile::rpc
