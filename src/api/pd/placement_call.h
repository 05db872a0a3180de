#pragma once

#include <memory>
#include <string>
#include <utility>

#include "base/ids.h"
#include "base/status.h"
#include "placement/placement.h"
#include "proto/pdpb.pb.h"
#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Helpers that all calls of PD's protocol share.

// Checks the cluster id of a request. Zero is accepted, because it means that the client does not
// know the id yet.
inline Status CheckCluster(std::uint64_t requested, ClusterId actual) {
  if (requested == 0 || requested == actual.value()) return {};
  return Status(
      Code::kFailedPrecondition, Reason::kOtherCluster,
      "mismatch cluster id, need " + ToString(actual) + " but got " + std::to_string(requested));
}

// PD reports a rejected request in the response header, not as a gRPC error.
template <class Response>
void SetHeaderError(pdpb::ErrorType type, std::string message, Response* response) {
  pdpb::Error* error = response->mutable_header()->mutable_error();
  error->set_type(type);
  error->set_message(std::move(message));
}

// Executes `command`, and calls `done` with its error or with what `decode` makes of its result.
template <class Decode, class Callback>
void ExecuteAndDecode(placement::Placement& placement, const placement::Command& command,
                      Decode decode, Callback done) {
  placement.Execute(command, [decode, done = std::move(done)](const auto& result) mutable {
    done(result.ok() ? decode(result.value()) : result.status());
  });
}

// Returns a handler that runs `reader` as a linearizable read: the state includes every command
// that was acknowledged before the call.
template <class Reader>
auto FromView(placement::Placement& placement, Reader reader) {
  return [&placement, reader](const auto& request, auto* response, Done done) {
    placement.CurrentView([&request, response, reader, done = std::move(done)](
                              Result<std::shared_ptr<const placement::State>> view) mutable {
      if (!view.ok()) return done(view.status());
      done(reader(request, *view.value(), response));
    });
  };
}

// Registers the unary calls of a service whose messages have PD headers. The calls reject requests
// for another cluster and put the cluster id into every response, as clients require.
struct PlacementCalls {
  template <class Request, class Response, class Handler>
  void Handle(const char* name, Handler handler) const {
    const ClusterId cluster = placement.cluster();
    methods->Handle<Request, Response>(
        service + name, [cluster, handler](const Request& request, Response* response, Done done) {
          Status status = CheckCluster(request.header().cluster_id(), cluster);
          if (!status.ok()) return done(std::move(status));
          response->mutable_header()->set_cluster_id(cluster.value());
          handler(request, response, std::move(done));
        });
  }

  // Registers a call that `fill` answers at once, from what this member knows.
  template <class Request, class Response, class Fill>
  void HandleLocal(const char* name, Fill fill) const {
    Handle<Request, Response>(name, [fill](const Request& request, Response* response, Done done) {
      fill(request, response);
      done();
    });
  }

  placement::Placement& placement;
  Methods* methods = nullptr;
  std::string service = "/pdpb.PD/";
};

}  // namespace rutile::rpc
