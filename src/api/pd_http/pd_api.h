#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "client/channel.h"
#include "placement/placement.h"
#include "transport/http/router.h"

namespace rutile::monitoring {
class EventJournal;
}  // namespace rutile::monitoring

namespace rutile::rpc {

class Guard;
class StoreProgress;
class UnsupportedCalls;

// The values of a node's settings, by the names of their flags.
using SettingValues = std::map<std::string, std::string, std::less<>>;

// Pauses and affinity groups are stored as etcd values, so changing them needs the rights of this
// method.
inline constexpr char kRuleRights[] = "/etcdserverpb.KV/Put";
// Changing nodes, replicas or leaders needs the rights of `rutile node`.
inline constexpr char kOperatorRights[] = "/rutile.Node/SetNode";

// Says how a port is secured, and how its routes reach other nodes.
struct PdApiOptions {
  // Whether the node's gRPC connections use TLS.
  bool is_encrypted = false;
  // Returns whether access control is on.
  std::function<bool()> has_access_control = [] { return false; };
  // Identifies and authorizes callers. It is null on the status port, where they are anonymous.
  Guard* guard = nullptr;
  // Records changes in the audit log, on both ports. It may be null.
  Guard* auditor = nullptr;
  // Opens a channel to another node. It may be null in a cluster of one node.
  client::Connect connect = {};
  // Counts requests for unknown routes under /pd/. It may be null.
  UnsupportedCalls* unsupported = nullptr;
  // Returns the settings that the node runs with, without secrets. It is called on any thread.
  std::function<SettingValues()> settings = [] { return SettingValues(); };
  // The source of the history of operators. It is null on the status port.
  const monitoring::EventJournal* events = nullptr;
  // Both ports share this. If it is null, progress is measured from the first request for it.
  std::shared_ptr<StoreProgress> progress = {};
};

// Checks whether the sender of `request` may call the gRPC method `method`. Returns the response
// that rejects it if not. Only a denial is audited.
std::optional<HttpResponse> AuthorizeHttp(Guard& guard, const HttpRequest& request,
                                          std::string_view method);
// Writes the audit record of a change that was allowed.
void AuditHttp(Guard& guard, const HttpRequest& request, const HttpResponse& response);

// Reports an event if `response` fails a change, because pd-ctl exits with 0 all the same.
void ReportFailedChange(const PdApiOptions& options, const HttpRequest& request,
                        const HttpResponse& response, Logger& logger);

// Adds PD's routes to a router, each with the access check that its kind needs. A pattern that does
// not begin with a slash is relative to /pd/api/v1/. Handlers return compact JSON, which is sent in
// PD's layout.
class PdApi {
 public:
  // `router` outlives this object. The routes do not refer to it, but to `logger`.
  PdApi(HttpRouter& router, PdApiOptions options, Logger& logger)
      : router_(router), options_(std::move(options)), logger_(logger) {}

  const PdApiOptions& options() const { return options_; }
  // Returns a copy whose routes take large bodies. They must parse those as an ItemizedBody.
  PdApi WithLargeBodies() const {
    PdApi copy = *this;
    copy.takes_large_bodies_ = true;
    return copy;
  }

  void Get(std::string_view pattern, HttpHandler handler, RouteCost cost = RouteCost::kCompute);
  void GetBlocking(std::string_view pattern, HttpHandler handler) {
    Get(pattern, std::move(handler), RouteCost::kBlocking);
  }
  // Adds a blocking route that describes regions, which PD does not indent.
  void GetRegions(std::string_view pattern, HttpHandler handler);
  // Adds a mutating route that clients use in their normal work. On the client port it needs the
  // same rights as `grpc_method`. The status port rejects it under TLS or access control.
  void ClientChange(std::string method, std::string_view pattern, std::string grpc_method,
                    HttpHandler handler);
  // Adds a route that changes nodes, replicas or leaders. It needs the rights of `rutile node`.
  void OperatorChange(std::string method, std::string_view pattern, HttpHandler handler);
  // Adds a route for a change that Rutile does not support. It fails with 400 and `reason`.
  void Reject(std::string method, std::string_view pattern, std::string reason);

 private:
  void Add(std::string method, std::string_view pattern, RouteCost cost, HttpHandler handler,
           bool describes_regions = false);

  HttpRouter& router_;
  const PdApiOptions options_;
  Logger& logger_;
  bool takes_large_bodies_ = false;
};

// Returns the size at which regions are split, or zero if they are not.
std::uint64_t RegionBytesOf(const PdApiOptions& options);

// Parses a decimal number. The error names it as `what`.
Result<std::uint64_t> ParseUnsignedParam(std::string_view what, std::string_view text);

// The following calls wait for placement, so only kBlocking routes may use them. They return
// kDeadlineExceeded after 10 seconds.

// Calls `start` with a callback, and returns what the callback receives.
Status AwaitStatus(const std::function<void(UniqueFunction<void(Status)>)>& start);
// Waits until the cluster has at least this version.
Status AwaitClusterVersion(placement::Placement& placement, std::uint64_t version);
// Polls `condition` until it holds. The error says that `what` has not happened.
Status AwaitCondition(std::string_view what, const std::function<bool()>& condition);
// Returns the cluster time once this node can rely on it.
Result<std::uint64_t> AwaitClusterMillis(placement::Placement& placement);
Result<std::string> AwaitCommand(placement::Placement& placement,
                                 const placement::Command& command);
Result<std::uint64_t> AwaitNewId(placement::Placement& placement);
Result<std::shared_ptr<const placement::State>> AwaitCurrentState(placement::Placement& placement);

// The new value of an etcd key, or nullopt if it stays as it is.
using ValueUpdate = std::optional<std::string>;
// Atomically replaces the value of `key` with the one that `update` derives from the current store.
// It calls `update` again if another request changes the value first. Returns whether it has
// written.
Result<bool> AwaitValueUpdate(
    placement::Placement& placement, const std::string& key,
    const std::function<Result<ValueUpdate>(const placement::EtcdStore&)>& update);

}  // namespace rutile::rpc
