// PD's routes that list and pause schedulers, and that change the schedule configuration for a
// limited time. BR and Lightning use them to keep regions in place while they load data.

#include <fmt/core.h>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "api/pd_http/pd_json.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "base/diagnostics/event.h"
#include "schedule/plan/temporary_limits.h"

namespace rutile::rpc {
namespace {

using schedule::TemporaryLimits;

constexpr std::uint64_t kMaxPauseSeconds = std::uint64_t{365} * 24 * 3600;

// Reports the limits that were added or removed. Renewals are frequent and of no interest.
void ReportLimitChanges(const TemporaryLimits& before, const TemporaryLimits& after,
                        Logger& logger) {
  for (const auto& [name, limit] : after.by_name) {
    if (before.by_name.contains(name)) continue;
    RUTILE_EVENT(logger, kInfo, kSetting,
                 limit.value == 0 ? "scheduling paused" : "scheduling limited", "requested",
                 {"name", name},
                 {"seconds", std::to_string((limit.expires_at_ms - limit.set_at_ms) / 1000)});
  }
  for (const auto& [name, limit] : before.by_name) {
    if (after.by_name.contains(name)) continue;
    RUTILE_EVENT(logger, kInfo, kSetting, "scheduling resumed", "requested", {"name", name});
  }
}

// Sets the limits in `values` for `seconds`, or removes them if that is zero.
Status SetTemporaryLimits(node::Node& node, const LimitValues& values, std::uint64_t seconds) {
  if (seconds > kMaxPauseSeconds) {
    return Status(Code::kInvalidArgument,
                  fmt::format("a pause may last at most {} seconds", kMaxPauseSeconds));
  }
  placement::Placement& placement = node.placement();
  if (seconds > 0) {
    // A placement leader of an earlier version would ignore the limits.
    RUTILE_RETURN_IF_ERROR(AwaitClusterVersion(placement, placement::cluster_version::kIngestion));
  }
  TemporaryLimits before, after;
  const auto update = [&](const placement::EtcdStore& etcd) -> Result<ValueUpdate> {
    const std::uint64_t now_ms = node.cluster_clock().WallMillis();
    after = before = schedule::ReadTemporaryLimits(etcd, now_ms);
    for (const auto& [name, value] : values) {
      after.by_name.erase(name);
      if (seconds == 0) continue;
      after.by_name[name] = {
          .value = value, .set_at_ms = now_ms, .expires_at_ms = now_ms + seconds * 1000};
    }
    return after == before ? ValueUpdate() : ValueUpdate(schedule::EncodeTemporaryLimits(after));
  };
  RUTILE_RETURN_IF_ERROR(AwaitValueUpdate(placement, TemporaryLimits::kKey, update).status());
  ReportLimitChanges(before, after, node.regions().logger());
  // GET config reads this node's copy, which should have the change by then. The change is made
  // even if the wait fails.
  static_cast<void>(AwaitCurrentState(placement));
  return {};
}

Result<HttpResponse> ListSchedulers(node::Node& node, const HttpRequest& request) {
  const std::string status = request.Param("status").value_or("");
  if (status.empty()) return HttpResponse{.body = PdSchedulers(node.placement().Stores())};
  if (status == "disabled") return HttpResponse{.body = "[]"};
  if (status != "paused") {
    return HttpMessage(400, "status must be paused or disabled, not '" + status + "'");
  }
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  return HttpResponse{
      .body = PdPausedSchedulers(
          schedule::ReadTemporaryLimits(state->etcd, node.cluster_clock().WallMillis()),
          /*with_times=*/request.Param("timestamp").has_value())};
}

Result<HttpResponse> PauseScheduler(node::Node& node, const HttpRequest& request) {
  const std::string& name = request.captures[0];
  LimitValues schedulers;
  for (const std::string_view known : kPausableSchedulers) {
    if (name == known || name == "all") schedulers[std::string(known)] = 0;
  }
  if (schedulers.empty()) {
    return HttpMessage(400,
                       "only balance-leader-scheduler and balance-region-scheduler can be paused; "
                       "to end an eviction, use `rutile node resume NODE`");
  }
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t seconds, ParseSchedulerDelay(request.body));
  RUTILE_RETURN_IF_ERROR(SetTemporaryLimits(node, schedulers, seconds));
  return HttpMessage(200, seconds > 0 ? "The scheduler is paused." : "The scheduler is resumed.");
}

}  // namespace

Result<HttpResponse> SetTemporaryConfig(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t seconds,
                          ParseUnsignedParam("ttlSecond", request.Param("ttlSecond").value_or("")));
  RUTILE_ASSIGN_OR_RETURN(const LimitValues values,
                          ParseTemporaryConfig(request.body, /*is_removal=*/seconds == 0));
  RUTILE_RETURN_IF_ERROR(SetTemporaryLimits(node, values, seconds));
  return HttpMessage(200, seconds > 0 ? "The temporary settings are updated."
                                      : "The temporary settings are removed.");
}

void AddPdPauseRoutes(PdApi& api, node::Node& node) {
  api.GetBlocking("schedulers", std::bind_front(ListSchedulers, std::ref(node)));
  api.OperatorChange("POST", "schedulers/{}", std::bind_front(PauseScheduler, std::ref(node)));
}

}  // namespace rutile::rpc
