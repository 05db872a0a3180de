#include <optional>
#include <string>
#include <utility>

#include "access/policy.h"
#include "admission/tenant.h"
#include "api/admin/services.h"
#include "api/pd/placement_call.h"
#include "base/diagnostics/event.h"
#include "base/printable.h"
#include "node/admission_control.h"
#include "placement/change_setting.h"
#include "proto/rutile/operator.pb.h"
#include "rpc/server/guard.h"

namespace rutile::rpc {
namespace {

using admission::TenantName;

constexpr std::size_t kShownTenantBytes = 64;

Status GetLimits(const GetLimitsRequest& /*request*/, const placement::State& state,
                 GetLimitsResponse* response) {
  for (const auto& [tenant, limit] : node::LimitsOf(*state.settings)) {
    TenantLimit* const out = response->add_limits();
    const std::string name = node::DisplayNameOf(tenant, state);
    tenant.kind == TenantName::Kind::kUser ? out->set_user(name) : out->set_keyspace(name);
    out->set_rate(limit.rate);
    if (limit.level) out->set_priority(std::string(ToString(*limit.level)));
  }
  return {};
}

// `knows_users` says whether this node identifies its callers.
Status CheckLimitedUser(const std::string& user, const placement::State& state, bool knows_users) {
  if (!knows_users) {
    return Status(Code::kFailedPrecondition,
                  "nodes do not identify users while access control is off; run `rutile config set "
                  "access-control on` first, or limit a keyspace");
  }
  RUTILE_ASSIGN_OR_RETURN(
      const access::Policy policy,
      access::Policy::Decode(state.settings->Find(access::kPolicySetting).value_or("")));
  if (policy.FindByName(user) != nullptr) return {};
  return Status(Code::kInvalidArgument, "there is no user '" + Printable(user, kShownTenantBytes) +
                                            "'; `rutile access show` shows the users");
}

Result<TenantName> TenantOfLimit(const TenantLimit& request, const placement::State& state) {
  if (request.has_user()) return TenantName{TenantName::Kind::kUser, request.user()};
  const placement::Keyspace* keyspace =
      placement::FindKeyspace(state.keyspaces, request.keyspace());
  if (keyspace != nullptr)
    return TenantName{TenantName::Kind::kKeyspace, std::to_string(keyspace->id)};
  return Status(Code::kInvalidArgument, "there is no keyspace '" +
                                            Printable(request.keyspace(), kShownTenantBytes) +
                                            "'; `rutile keyspace list` shows the keyspaces");
}

admission::Limit CompleteLimit(admission::Limit change, const admission::Limit& old) {
  if (change.rate == 0) change.rate = old.rate;
  if (!change.level) change.level = old.level;
  return change;
}

Result<std::pair<TenantName, admission::Limit>> PlanLimit(node::Node& node,
                                                          const TenantLimit& request,
                                                          const placement::State& state,
                                                          bool knows_users) {
  const admission::Limit limit{request.rate(), admission::ParseLevel(request.priority())};
  if (!limit.level && !request.priority().empty()) {
    return Status(Code::kInvalidArgument, "the priority must be low, medium or high");
  }
  if (!request.has_user() && node.identity().api == codec::ApiVersion::kV1) {
    return Status(Code::kFailedPrecondition,
                  "the cluster uses API version v1, which has no keyspaces; limit a user instead");
  }
  RUTILE_ASSIGN_OR_RETURN(const TenantName tenant, TenantOfLimit(request, state));
  if (limit == admission::Limit()) {
    if (state.settings->Find(admission::SettingNameOf(tenant))) return std::pair(tenant, limit);
    return Status(Code::kNotFound, "this " + std::string(ToString(tenant.kind)) +
                                       " has no limit; `rutile limit list` shows the limits");
  }
  if (request.has_user())
    RUTILE_RETURN_IF_ERROR(CheckLimitedUser(request.user(), state, knows_users));
  return std::pair(tenant, limit);
}

void SaveTenantLimit(node::Node& node, const TenantLimit& request, const placement::State& state,
                     Done done) {
  const std::shared_ptr<const transport::Caller> caller = done.caller();
  const auto planned = PlanLimit(node, request, state, /*knows_users=*/caller != nullptr);
  if (!planned.ok()) return done(planned.status());
  const auto limit = std::make_shared<admission::Limit>();
  auto respond = [&node, &request, limit, by = Guard::UserOf(caller.get()),
                  done = std::move(done)](const Status& status) mutable {
    if (status.ok()) {
      RUTILE_EVENT(node.regions().logger(), kInfo, kSetting, "limit changed", "requested",
                   {"user", request.user()}, {"keyspace", request.keyspace()},
                   {"rate", limit->rate == 0 ? "any" : std::to_string(limit->rate)},
                   {"priority", std::string(limit->level ? ToString(*limit->level) : "")},
                   {"by", by});
    }
    done(status);
  };
  placement::ChangeSetting(
      node.placement(), admission::SettingNameOf(planned.value().first),
      [limit, plan = planned.value()](
          const placement::Settings& current) -> Result<std::optional<std::string>> {
        if (plan.second == admission::Limit()) return std::optional<std::string>();
        *limit = CompleteLimit(plan.second, node::LimitsOf(current)[plan.first]);
        return std::optional(admission::EncodeLimit(*limit));
      },
      std::move(respond));
}

void SetLimit(node::Node& node, const TenantLimit& request, OperatorDone* /*response*/, Done done) {
  auto store = [&node, &request](Done call) {
    node.placement().CurrentView(
        [&node, &request, call = std::move(call)](const auto& state) mutable {
          if (!state.ok()) return call(state.status());
          SaveTenantLimit(node, request, *state.value(), std::move(call));
        });
  };
  // A node of an earlier release would ignore the limit.
  node.placement().version_raiser().ReachVersion(
      placement::cluster_version::kTenantLimits,
      [store, done = std::move(done)](const Status& reached) mutable {
        reached.ok() ? store(std::move(done)) : done(reached);
      });
}

}  // namespace

void RegisterLimitCalls(node::Node& node, Methods* methods) {
  methods->Handle<GetLimitsRequest, GetLimitsResponse>("/rutile.Operator/GetLimits",
                                                       FromView(node.placement(), GetLimits));
  methods->HandleWith("/rutile.Operator/SetLimit", SetLimit, node);
}

}  // namespace rutile::rpc
