#include "rpc/pd_fixed_routes.h"

#include <httplib.h>

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>

#include "node/node.h"
#include "rpc/pd_json.h"

namespace rutile::rpc {
namespace {

constexpr char kApi[] = "/pd/api/v1/";

void AnswerJson(const nlohmann::json& json, httplib::Response& response) {
  response.set_content(json.dump(), "application/json; charset=UTF-8");
}

httplib::Server::Handler Always(nlohmann::json json) {
  return [json = std::move(json)](const httplib::Request&, httplib::Response& response) {
    AnswerJson(json, response);
  };
}

// Accepts a change of rules if nothing would follow from it.
httplib::Server::Handler IfWithoutEffect(std::function<bool(const nlohmann::json&)> is_without) {
  return [is_without = std::move(is_without)](const httplib::Request& request,
                                              httplib::Response& response) {
    if (is_without(IsShallowJson(request.body) ? nlohmann::json::parse(request.body) : nullptr)) {
      return AnswerJson("There is nothing to change.", response);
    }
    response.status = 400;
    AnswerJson("Rutile places all regions alike: it has no placement policies or attributes",
               response);
  };
}

bool Lacks(const nlohmann::json& object, const char* list) {
  return object.is_object() && object.value(list, nlohmann::json()).empty();
}

// A label for a short time is how a load asks that regions stay where they are. Here they may move.
bool IsPause(const nlohmann::json& rule) {
  if (!rule.is_object()) return false;
  const nlohmann::json labels = rule.value("labels", nlohmann::json::array());
  return std::ranges::all_of(labels, [](const nlohmann::json& label) {
    return label.is_object() && label.contains("ttl");
  });
}

void AddRules(httplib::Server& server) {
  const std::string config = std::string(kApi) + "config/";
  const auto none = Always(nlohmann::json::array());
  for (const char* route : {"rules", "rules/group/[^/]+", "placement-rule", "region-label/rules",
                            "region-label/rules/ids"}) {
    server.Get(config + route, none);
  }
  for (const char* route : {"rule_group/[^/]+", "placement-rule/[^/]+"}) {
    server.Get(config + route, Always(nlohmann::json::object()));
  }
  const auto any = IfWithoutEffect([](const nlohmann::json&) { return true; });
  server.Post(config + "rule_group", any);
  server.Delete(config + "region-label/rule/.+", any);
  server.Delete(config + "rule/.+", any);
  server.Post(config + "region-label/rule", IfWithoutEffect(IsPause));
  server.Patch(config + "region-label/rules", IfWithoutEffect([](const nlohmann::json& patch) {
                 return patch.is_object() &&
                        std::ranges::all_of(patch.value("sets", nlohmann::json()), IsPause);
               }));
  server.Post(config + "placement-rule", IfWithoutEffect([](const nlohmann::json& bundles) {
                return bundles.is_array() &&
                       std::ranges::all_of(bundles, [](const nlohmann::json& bundle) {
                         return Lacks(bundle, "rules");
                       });
              }));
}

}  // namespace

void AddPdFixedRoutes(httplib::Server& server, const placement::Placement& placement) {
  const std::string api = kApi;
  const std::string version = "v" + std::string(node::kReportedVersion);
  server.Get(api + "ping", [](const httplib::Request&, httplib::Response&) {});
  server.Get(api + "status", Always({{"version", version}, {"kernel_type", "Classic"}}));
  server.Get(api + "version", Always({{"version", version}}));
  server.Get(api + "config/cluster-version", Always(node::kReportedVersion));
  const auto replication = [&placement]() -> nlohmann::json {
    return {{"max-replicas", placement.View()->replicas},
            {"location-labels", "zone"},
            {"enable-placement-rules", "false"}};
  };
  server.Get(api + "cluster", [&placement](const httplib::Request&, httplib::Response& response) {
    AnswerJson(
        {{"id", placement.cluster().value()}, {"max_peer_count", placement.View()->replicas}},
        response);
  });
  server.Get(api + "config/replicate", [=](const httplib::Request&, httplib::Response& response) {
    AnswerJson(replication(), response);
  });
  server.Get(api + "config/schedule", Always(nlohmann::json::object()));
  server.Get(api + "config", [=](const httplib::Request&, httplib::Response& response) {
    AnswerJson({{"cluster-version", node::kReportedVersion},
                {"replication", replication()},
                {"schedule", nlohmann::json::object()}},
               response);
  });
  // With zero, clients ask each store by GetStoreSafeTS.
  server.Get(api + "min-resolved-ts", Always({{"min_resolved_ts", 0}, {"is_real_time", true}}));
  AddRules(server);
}

}  // namespace rutile::rpc
