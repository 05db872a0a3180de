#pragma once

#include <memory>
#include <string>
#include <utility>

#include "api/common/admission_gate.h"
#include "api/common/request_validation.h"
#include "base/task.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Registers a method of `service` as the unary call `name` of tikvpb.Tikv. The method fills the
// response and then runs its callback, after which it may take the client's identity. The call
// checks the cluster id, and passes through admission if it is a GatedRequest. `config` outlives
// the server.
template <class Service, class Request, class Response, class... Caller>
void HandleStoreCall(Methods* methods, const char* name, const ServingConfig& config,
                     Service* service,
                     void (Service::*call)(const Request&, Response*, Task, Caller...)) {
  const auto start = [service, call](const Request& request, Response* response, Done done) {
    if constexpr (sizeof...(Caller) == 0) {
      (service->*call)(request, response, std::move(done));
    } else {
      std::shared_ptr<const transport::Caller> caller = done.caller();
      (service->*call)(request, response, std::move(done), std::move(caller));
    }
  };
  const auto serve = [start, &config](const Request& request, Response* response, Done done) {
    if (Status status = ClusterCheck{config.cluster}(request); !status.ok()) {
      return done(std::move(status));
    }
    if constexpr (GatedRequest<Request>) {
      if (const AdmissionGate* gate = config.gate) {
        const auto ticket = gate->Check(request, {done.caller().get(), done.connection()});
        if (ticket.is_admitted) {
          const RequesterScope scope(ticket.request.who);
          return start(request, response, std::move(done));
        }
        return gate->Wait(ticket, RequestTrace::Current(),
                          [start, &request, response,
                           done = std::move(done)](const errorpb::Error* error) mutable {
                            if (error == nullptr) return start(request, response, std::move(done));
                            *response->mutable_region_error() = *error;
                            done();
                          });
      }
    }
    start(request, response, std::move(done));
  };
  methods->Handle<Request, Response>(std::string("/tikvpb.Tikv/") + name, serve);
}

}  // namespace rutile::rpc
