#include "node/health/health_json.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"

namespace rutile::node {
namespace {

using Json = nlohmann::ordered_json;

std::string StringField(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
}

Json OutageObject(const Outage& outage) {
  const auto extent = [](const Outage::Extent& one) {
    return Json{{"regions", one.regions}, {"placement", one.placement}};
  };
  return {{"effect", outage.Describe()},
          {"stops", extent(outage.certain)},
          {"may_stop", extent(outage.possible)}};
}

Json SurvivalObject(const Survival& survival) {
  Json levels = Json::array();
  for (const Survival::Level& level : survival.levels) {
    Json losses = Json::object();
    for (const Survival::Loss& loss : level.losses) losses[loss.name] = OutageObject(loss.outage);
    levels.push_back({{"domain", level.domain},
                      {"domains", level.domains},
                      {"survives", level.survives},
                      {"summary", level.Describe()},
                      {"losses", std::move(losses)}});
  }
  return {{"levels", std::move(levels)}, {"unreliable_nodes", survival.unreliable}};
}

}  // namespace

std::string OutageJson(const Outage& outage) {
  Json json = OutageObject(outage);
  json["can_stop"] = outage.is_harmless();
  return DumpJson(json);
}

std::string HealthJson(const Health& health) {
  Json json = {{"healthy", health.healthy()},
               {"problems", Json::array()},
               {"warnings", Json::array()},
               {"ready", health.ready()},
               {"not_ready_reason", health.not_ready_reason},
               {"survival", SurvivalObject(health.survival)}};
  for (const auto& [problem, node] : health.problems) {
    json[problem.severity == Problem::Severity::kWarning ? "warnings" : "problems"].push_back(
        {{"kind", problem.kind}, {"node", node}, {"what", problem.what}, {"do", problem.action}});
  }
  return DumpJson(json);
}

std::optional<Health> ParseHealthJson(std::string_view json) {
  const Json parsed = ParseJson<Json>(json);
  Health health{.not_ready_reason = StringField(parsed, "not_ready_reason")};
  for (const auto& [name, severity] : {std::pair("problems", Problem::Severity::kUnhealthy),
                                       std::pair("warnings", Problem::Severity::kWarning)}) {
    const auto list = parsed.find(name);
    if (list == parsed.end() || !list->is_array()) return std::nullopt;
    for (const Json& item : *list) {
      health.problems.push_back({.problem = {.kind = StringField(item, "kind"),
                                             .severity = severity,
                                             .what = StringField(item, "what"),
                                             .action = StringField(item, "do")},
                                 .node = StringField(item, "node")});
    }
  }
  return health;
}

}  // namespace rutile::node
