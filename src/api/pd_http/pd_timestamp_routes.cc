// The routes that move the TSO and the cluster time. BR raises the TSO before a restore, because
// restored rows keep their timestamps and would be invisible below them.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "base/diagnostics/event.h"
#include "base/time.h"
#include "placement/reset_timestamp.h"

namespace rutile::rpc {
namespace {

// The first is the default of PD's max-gap-reset-ts. PD has no limit for a forced reset, but one
// mistyped digit could then use up all timestamps.
constexpr Duration kMaxResetLead = Seconds(std::int64_t{24} * 3600);
constexpr Duration kMaxForcedResetLead = 365 * kMaxResetLead;

Result<HttpResponse> ResetTs(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const TimestampReset reset, ParseTimestampReset(request.body));
  // The callback may run after the wait has timed out.
  const auto is_raised = std::make_shared<bool>(false);
  // BR ignores the status 403, so a timestamp that is too large must not get it as it does in PD.
  RUTILE_RETURN_IF_ERROR(AwaitStatus([&](UniqueFunction<void(Status)> done) {
    placement::ResetTimestamp(
        node.placement(), reset.timestamp, reset.is_forced ? kMaxForcedResetLead : kMaxResetLead,
        [is_raised, done = std::move(done)](const Result<bool>& raised) mutable {
          *is_raised = raised.ok() && raised.value();
          done(raised.status());
        });
  }));
  if (!*is_raised) {
    return HttpMessage(reset.is_forced ? 200 : 403,
                       "The timestamp oracle is past this timestamp, and is never lowered.");
  }
  RUTILE_EVENT(node.regions().logger(), kWarn, kSetting, "timestamp oracle raised", "requested",
               {"to", std::to_string(reset.timestamp)});
  return HttpMessage(200, "The timestamp oracle is raised.");
}

Result<HttpResponse> AcceptWallClock(node::Node& node, const HttpRequest& /*request*/) {
  RUTILE_RETURN_IF_ERROR(AwaitStatus(
      [&](UniqueFunction<void(Status)> done) { node.placement().AcceptClock(std::move(done)); }));
  RUTILE_EVENT(node.regions().logger(), kWarn, kSetting, "cluster time set to the wall clock",
               "requested", {"through", node.identity().name});
  return HttpMessage(200, "The cluster time is set to the wall clock.");
}

}  // namespace

void AddPdTimestampRoutes(PdApi& api, node::Node& node) {
  api.OperatorChange("POST", "admin/accept-clock",
                     std::bind_front(AcceptWallClock, std::ref(node)));
  api.OperatorChange("POST", "admin/reset-ts", std::bind_front(ResetTs, std::ref(node)));
}

}  // namespace rutile::rpc
