// The views of what administrators have defined: keyspaces, placement rules, users and roles. They
// come from this node's copy of placement's state.

#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <utility>

#include "access/policy.h"
#include "api/pd_http/pd_rule_json.h"
#include "base/hex.h"
#include "base/json.h"
#include "base/text.h"
#include "codec/api_version.h"
#include "console/api/views.h"
#include "placement/rules/rule_set.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::rpc::console {
namespace {

Json RoleJson(const std::string& name, const AccessRole& role) {
  Json grants = Json::array();
  for (const AccessGrant& grant : role.grants()) {
    grants.push_back({{"right", AsciiLower(AccessGrant::Right_Name(grant.right()))},
                      {"keyspace", grant.has_keyspace() ? Json(grant.keyspace()) : Json()},
                      {"prefix", EscapeBytes(grant.prefix().substr(0, kMaxShownKeyBytes))}});
  }
  return {{"name", name}, {"grants", std::move(grants)}};
}

}  // namespace

Result<Json> KeyspacesView(Gatherer& cluster, const HttpRequest&) {
  Json list = Json::array();
  const std::shared_ptr<const placement::State> state = cluster.node().placement().View();
  // Placement has keyspaces under any API version, but only V2 can store keys in them.
  if (cluster.node().identity().api == codec::ApiVersion::kV2) {
    for (const auto& [id, keyspace] : state->keyspaces) {
      list.push_back(
          {{"id", id},
           {"name", keyspace.name},
           {"state", AsciiLower(ToString(keyspace.state))},
           {"created_ms", keyspace.created_at == 0 ? Json() : Json(keyspace.created_at * 1000)}});
    }
  }
  return Json{{"keyspaces", std::move(list)}};
}

Result<Json> RulesView(Gatherer& cluster, const HttpRequest& request) {
  constexpr std::size_t kMaxListedRules = 500;
  const std::string wanted = request.Param("group").value_or("");
  const placement::Placement& service = cluster.node().placement();
  const std::shared_ptr<const placement::State> state = service.View();
  const placement::RuleSet& rules = placement::RuleSet::Of(*state);
  Json list = Json::array();
  std::size_t matched = 0;
  for (const placement::Rule* rule : rules.RulesOverlapping({})) {
    if (rule->group.find(wanted) == std::string::npos) continue;
    if (++matched > kMaxListedRules) continue;
    Json json = ParseJson<Json>(PdRule(*rule, service.replicas()));
    json.erase("start_key");
    json.erase("end_key");
    json["start"] = KeyJson(rule->range.lower);
    json["end"] = KeyJson(rule->range.upper);
    json["group_override"] = rules.Group(rule->group).overrides;
    list.push_back(std::move(json));
  }
  return Json{{"rules", std::move(list)}, {"matched", matched}};
}

Result<Json> UsersView(Gatherer& cluster, const HttpRequest&) {
  const std::shared_ptr<const placement::State> state = cluster.node().placement().View();
  AccessPolicy policy;
  if (!policy.ParseFromString(state->settings->Find(access::kPolicySetting).value_or("")))
    return Status(Code::kCorruption, "the cluster's stored users and roles cannot be parsed");
  // The fields are copied one by one, so that the hashes of tokens never leave the node.
  Json users = Json::array();
  for (const auto& [name, user] :
       std::map<std::string, AccessUser>(policy.users().begin(), policy.users().end())) {
    users.push_back(
        {{"name", name},
         {"authentication", user.token_sha256().empty() ? "certificate" : "token"},
         {"roles", std::vector<std::string>(user.roles().begin(), user.roles().end())}});
  }
  Json roles = Json::array();
  for (const auto& [name, role] :
       std::map<std::string, AccessRole>(policy.roles().begin(), policy.roles().end())) {
    roles.push_back(RoleJson(name, role));
  }
  return Json{{"users", std::move(users)}, {"roles", std::move(roles)}};
}

}  // namespace rutile::rpc::console
