#include "api/pd_http/pd_api.h"

#include <chrono>
#include <cstdlib>
#include <future>
#include <nlohmann/json.hpp>
#include <thread>

#include "api/pd_http/pd_layout.h"
#include "base/diagnostics/event.h"
#include "base/json.h"
#include "base/printable.h"
#include "base/text.h"
#include "placement/tso/timekeeper.h"
#include "rpc/server/guard.h"

namespace rutile::rpc {
namespace {

constexpr Duration kPlacementTimeout = Seconds(10);

template <class Outcome, class Start>
Outcome AwaitOutcome(const Start& start) {
  // The callback may run after this function has timed out.
  const auto promise = std::make_shared<std::promise<Outcome>>();
  std::future<Outcome> future = promise->get_future();
  start([promise](Outcome outcome) { promise->set_value(std::move(outcome)); });
  if (future.wait_for(kPlacementTimeout) == std::future_status::ready) return future.get();
  return Status(Code::kDeadlineExceeded,
                "placement did not answer in time; the outcome is unknown");
}

// Without this check, any web page could make changes through the browser of an operator.
std::optional<HttpResponse> RejectBrowser(const HttpRequest& request) {
  if (!request.headers.contains("origin")) return std::nullopt;
  return HttpMessage(403, "web pages may not make changes: the request has an Origin header");
}

Credentials CredentialsOf(const HttpRequest& request) {
  return {.peer = request.peer,
          .token = std::string(transport::BearerToken(request.Header(transport::kAuthorization))),
          .certificate = request.certificate};
}

std::string ErrorTextOf(const HttpResponse& response) {
  const auto error = ParseJson<nlohmann::json>(response.body);
  return error.is_string() ? error.get<std::string>() : response.body;
}

}  // namespace

std::optional<HttpResponse> AuthorizeHttp(Guard& guard, const HttpRequest& request,
                                          std::string_view method) {
  if (!guard.has_cluster_state()) {
    const Status checked = guard.CheckWithoutClusterState(method, CredentialsOf(request));
    if (!checked.ok()) return HttpMessage(503, checked.message());
  }
  transport::Caller::Audit unused;
  const std::optional<transport::Caller::Denial> denial =
      guard.CallerOf(CredentialsOf(request))->AdmitUnary(method, nullptr, &unused);
  if (!denial) return std::nullopt;
  if (!denial->is_unauthenticated) return HttpMessage(403, denial->why);
  HttpResponse response = HttpMessage(401, denial->why);
  response.headers.emplace_back("WWW-Authenticate", R"(Bearer realm="rutile")");
  return response;
}

void AuditHttp(Guard& guard, const HttpRequest& request, const HttpResponse& response) {
  guard.Audit(CredentialsOf(request),
              {.call = request.method + " " + request.target,
               .request = request.body,
               .outcome = response.status < 400 ? "ok" : "failed: " + ErrorTextOf(response)});
}

void ReportFailedChange(const PdApiOptions& options, const HttpRequest& request,
                        const HttpResponse& response, Logger& logger) {
  if (request.is_read() || response.status < 400 || request.Param("dry_run")) return;
  if (request.path().find("/api/v") == std::string_view::npos) return;
  // Strangers and web pages must not be able to fill the event log.
  const bool is_stranger =
      options.guard == nullptr && (options.is_encrypted || options.has_access_control());
  if (is_stranger || RejectBrowser(request)) return;
  RUTILE_EVENT(logger, kWarn, kSetting, "PD request failed",
               response.status < 500 ? "refused" : "unavailable",
               {"request", Printable(request.method + " " + std::string(request.path()))},
               {"error", Printable(ErrorTextOf(response))});
}

void PdApi::Get(std::string_view pattern, HttpHandler handler, RouteCost cost) {
  Add("GET", pattern, cost, std::move(handler));
}

void PdApi::GetRegions(std::string_view pattern, HttpHandler handler) {
  Add("GET", pattern, RouteCost::kBlocking, std::move(handler), /*describes_regions=*/true);
}

void PdApi::ClientChange(std::string method, std::string_view pattern, std::string grpc_method,
                         HttpHandler handler) {
  Add(std::move(method), pattern, RouteCost::kBlocking,
      [options = options_, grpc_method = std::move(grpc_method),
       handler = std::move(handler)](const HttpRequest& request) -> Result<HttpResponse> {
        if (options.guard != nullptr) {
          if (auto denial = AuthorizeHttp(*options.guard, request, grpc_method)) return *denial;
        } else if (options.is_encrypted || options.has_access_control()) {
          return HttpMessage(403,
                             "the status port is read-only under TLS or access control; send the "
                             "request to the clients' port");
        }
        if (auto rejection = RejectBrowser(request)) return *rejection;
        return handler(request);
      });
}

void PdApi::OperatorChange(std::string method, std::string_view pattern, HttpHandler handler) {
  ClientChange(std::move(method), pattern, kOperatorRights, std::move(handler));
}

void PdApi::Reject(std::string method, std::string_view pattern, std::string reason) {
  Add(std::move(method), pattern, RouteCost::kInstant,
      [reason = std::move(reason)](const HttpRequest&) { return HttpMessage(400, reason); });
}

void PdApi::Add(std::string method, std::string_view pattern, RouteCost cost, HttpHandler handler,
                bool describes_regions) {
  if (method != "GET") {
    handler = [options = options_, &logger = logger_, cost,
               serve = std::move(handler)](const HttpRequest& request) {
      Result<HttpResponse> result = serve(request);
      const HttpResponse response = result.ok() ? result.value() : HttpError(result.status());
      ReportFailedChange(options, request, response, logger);
      // A denial has its own record, and a route that always refuses changes nothing.
      const bool was_allowed = response.status != 401 && response.status != 403;
      const bool may_change = cost != RouteCost::kInstant && !request.Param("dry_run");
      if (options.auditor != nullptr && was_allowed && may_change) {
        AuditHttp(*options.auditor, request, response);
      }
      return result;
    };
  }
  std::string path = (pattern.starts_with('/') ? "" : "/pd/api/v1/") + std::string(pattern);
  handler = [layout = describes_regions ? PdLayout::kV1Regions : PdLayoutOf(path),
             serve = std::move(handler)](const HttpRequest& request) {
    Result<HttpResponse> result = serve(request);
    if (!result.ok()) return WithPdLayout(layout, HttpError(result.status()));
    return WithPdLayout(layout, std::move(result).value());
  };
  router_.Add({.method = std::move(method),
               .pattern = std::move(path),
               .cost = cost,
               .handler = std::move(handler),
               .takes_large_body = takes_large_bodies_});
}

std::uint64_t RegionBytesOf(const PdApiOptions& options) {
  return std::strtoull(options.settings()["region-bytes"].c_str(), nullptr, /*base=*/0);
}

Result<std::uint64_t> ParseUnsignedParam(std::string_view what, std::string_view text) {
  if (const auto number = ParseInteger<std::uint64_t>(text)) return *number;
  return Status(Code::kInvalidArgument, std::string(what) + " must be an unsigned integer, not '" +
                                            std::string(text) + "'");
}

Status AwaitStatus(const std::function<void(UniqueFunction<void(Status)>)>& start) {
  return AwaitOutcome<Status>(start);
}

Status AwaitClusterVersion(placement::Placement& placement, std::uint64_t version) {
  return AwaitStatus(
      [&](auto done) { placement.version_raiser().ReachVersion(version, std::move(done)); });
}

Status AwaitCondition(std::string_view what, const std::function<bool()>& condition) {
  constexpr Duration kPollInterval = Milliseconds(10);
  const auto deadline = std::chrono::steady_clock::now() + kPlacementTimeout;
  while (!condition()) {
    if (std::chrono::steady_clock::now() >= deadline) {
      return Status(Code::kDeadlineExceeded,
                    std::string(what) + " has not happened in time; see `rutile status`");
    }
    std::this_thread::sleep_for(kPollInterval);
  }
  return {};
}

Result<std::uint64_t> AwaitNewId(placement::Placement& placement) {
  return AwaitOutcome<Result<std::uint64_t>>(
      [&](auto done) { placement.NewIds(1, std::move(done)); });
}

Result<std::uint64_t> AwaitClusterMillis(placement::Placement& placement) {
  const Clock& clock = placement.timekeeper().trusted_clock();
  if (!AwaitCondition("", [&clock] { return clock.IsWallTimeKnown(); }).ok())
    return UnknownTimeError();
  return clock.WallMillis();
}

Result<std::string> AwaitCommand(placement::Placement& placement,
                                 const placement::Command& command) {
  return AwaitOutcome<Result<std::string>>(
      [&](auto done) { placement.Execute(command, std::move(done)); });
}

Result<std::shared_ptr<const placement::State>> AwaitCurrentState(placement::Placement& placement) {
  return AwaitOutcome<Result<std::shared_ptr<const placement::State>>>(
      [&](auto done) { placement.CurrentView(std::move(done)); });
}

Result<bool> AwaitValueUpdate(
    placement::Placement& placement, const std::string& key,
    const std::function<Result<ValueUpdate>(const placement::EtcdStore&)>& update) {
  // Updates set and drop pauses by the cluster time.
  RUTILE_RETURN_IF_ERROR(AwaitClusterMillis(placement).status());
  // Each lost race means that another request has succeeded.
  constexpr int kMaxAttempts = 64;
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(placement));
    placement::CompareAndPutValue put{.key = key};
    RUTILE_ASSIGN_OR_RETURN(put.value, update(state->etcd));
    if (!put.value) return false;
    if (const auto stored = state->etcd.Find(key)) put.expected = stored->value;
    RUTILE_ASSIGN_OR_RETURN(const std::string replaced, AwaitCommand(placement, put));
    if (replaced == "1") return true;
  }
  return Status(Code::kUnavailable, "other requests keep changing " + key + "; try again");
}

}  // namespace rutile::rpc
