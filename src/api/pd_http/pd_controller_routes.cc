// PD's routes for the configuration of the resource controller that each TiDB server embeds. The
// configuration is a JSON object at an etcd key, which the servers watch.

#include <fmt/core.h>

#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>

#include "api/pd/resource_group_store.h"
#include "api/pd_http/pd_body.h"
#include "api/pd_http/pd_requests.h"
#include "api/pd_http/pd_routes.h"
#include "base/json.h"
#include "base/printable.h"

namespace rutile::rpc {
namespace {

constexpr char kCostsItem[] = "request-unit";
constexpr char kTraceLogItem[] = "enable-controller-trace-log";

// These are the defaults of PD, and of a controller that finds no stored configuration.
BodyJson DefaultControllerConfig() {
  return {{"degraded-mode-wait-duration", "0s"},
          {"ltb-max-wait-duration", "30s"},
          {"ltb-token-rpc-max-delay", "1s"},
          {kTraceLogItem, "false"},
          {kCostsItem,
           {{"read-base-cost", 0.125},
            {"read-per-batch-base-cost", 0.5},
            {"read-cost-per-byte", 1.0 / 65536},
            {"write-base-cost", 1},
            {"write-per-batch-base-cost", 1},
            {"write-cost-per-byte", 1.0 / 1024},
            {"read-cpu-ms-cost", 1.0 / 3}}}};
}

BodyJson LoadControllerConfig(const placement::EtcdStore& etcd) {
  BodyJson config = DefaultControllerConfig();
  const auto stored = ParseJson<BodyJson>(etcd.Get(kControllerConfigKey).value_or(""));
  if (stored.is_object()) config.merge_patch(stored);
  return config;
}

// Formats a duration as Go does, such as "30m0s" or "500ms".
std::string FormatGoMillis(std::uint64_t millis) {
  if (millis > 0 && millis < 1000) return fmt::format("{}ms", millis);
  const std::uint64_t minutes = millis / 60'000;
  std::string seconds = fmt::format("{:g}s", static_cast<double>(millis % 60'000) / 1000);
  if (minutes == 0) return seconds;
  if (minutes < 60) return fmt::format("{}m{}", minutes, seconds);
  return fmt::format("{}h{}m{}", minutes / 60, minutes % 60, seconds);
}

// Adds one item to `patch`. A TiDB server that cannot parse the configuration does not start, so
// each value must have exactly the type that it expects.
Status ReadControllerItem(const std::string& name, const BodyJson& value, BodyJson* patch) {
  const BodyJson defaults = DefaultControllerConfig();
  if (defaults[kCostsItem].contains(name)) {
    if (!value.is_number() || value.get<double>() < 0) {
      return MalformedBody(name + " must be a number of at least 0");
    }
    (*patch)[kCostsItem][name] = GoNumber(value.get<double>());
  } else if (name == kTraceLogItem) {
    if (value != "true" && value != "false") {
      return MalformedBody(name + R"( must be the string "true" or "false")");
    }
    (*patch)[name] = value;
  } else if (name != kCostsItem && defaults.contains(name)) {
    const std::optional<std::uint64_t> millis =
        value.is_string() ? ParseGoMillis(value.get<std::string>()) : std::nullopt;
    if (!millis) return MalformedBody(name + " must be a duration with a unit, such as 30s or 5m");
    (*patch)[name] = FormatGoMillis(*millis);
  } else {
    return Status(Code::kInvalidArgument,
                  fmt::format("config item {} not found; `pd-ctl resource-manager config "
                              "controller show` lists the items",
                              Printable(name)));
  }
  return {};
}

// pd-ctl names a cost by itself. The costs may also be nested, as they are shown.
Result<BodyJson> ParseControllerPatch(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson items, ParseBody(body, BodyType::kObject));
  BodyJson patch = BodyJson::object();
  for (auto item = items.begin(); item != items.end(); ++item) {
    if (item.key() != kCostsItem || !item->is_object()) {
      RUTILE_RETURN_IF_ERROR(ReadControllerItem(item.key(), *item, &patch));
      continue;
    }
    for (auto cost = item->begin(); cost != item->end(); ++cost) {
      RUTILE_RETURN_IF_ERROR(ReadControllerItem(cost.key(), *cost, &patch));
    }
  }
  return Result<BodyJson>(std::move(patch));
}

Result<HttpResponse> GetControllerConfig(placement::Placement& placement,
                                         const HttpRequest& /*request*/) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(placement));
  return HttpResponse{.body = DumpJson(LoadControllerConfig(state->etcd), /*indent=*/4)};
}

Result<HttpResponse> SetControllerConfig(placement::Placement& placement,
                                         const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson patch, ParseControllerPatch(request.body));
  const auto update = [&patch](const placement::EtcdStore& etcd) -> Result<ValueUpdate> {
    const BodyJson before = LoadControllerConfig(etcd);
    BodyJson after = before;
    after.merge_patch(patch);
    return after == before ? ValueUpdate() : ValueUpdate(DumpJson(after));
  };
  RUTILE_RETURN_IF_ERROR(AwaitValueUpdate(placement, kControllerConfigKey, update).status());
  return HttpResponse{.content_type = "text/plain; charset=utf-8", .body = "Success!"};
}

}  // namespace

void AddPdControllerRoutes(PdApi& api, node::Node& node) {
  constexpr char kRoute[] = "/resource-manager/api/v1/config/controller";
  const auto placement = std::ref(node.placement());
  api.GetBlocking(kRoute, std::bind_front(GetControllerConfig, placement));
  api.ClientChange("POST", kRoute, "/resource_manager.ResourceManager/ModifyResourceGroup",
                   std::bind_front(SetControllerConfig, placement));
}

}  // namespace rutile::rpc
