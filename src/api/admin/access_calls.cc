#include <utility>

#include "access/policy.h"
#include "access/policy_change.h"
#include "api/admin/services.h"
#include "api/pd/placement_call.h"
#include "base/diagnostics/event.h"
#include "placement/change_setting.h"
#include "proto/rutile/operator.pb.h"
#include "rpc/server/guard.h"

namespace rutile::rpc {
namespace {

std::string EncodedPolicyOf(const placement::Settings& settings) {
  return settings.Find(access::kPolicySetting).value_or("");
}

}  // namespace

void RegisterAccessCalls(node::Node& node, Methods* methods) {
  methods->Handle<GetAccessRequest, AccessPolicy>(
      "/rutile.Operator/GetAccess",
      FromView(
          node.placement(), [](const auto&, const placement::State& state, AccessPolicy* policy) {
            if (policy->ParseFromString(EncodedPolicyOf(*state.settings))) return Status();
            return Status(Code::kCorruption,
                          "the cluster's stored users and roles are corrupt and cannot be parsed");
          }));
  methods->Handle<ChangeAccessRequest, OperatorDone>(
      "/rutile.Operator/ChangeAccess",
      [&node](const ChangeAccessRequest& request, OperatorDone* /*response*/, Done done) {
        // The change may remove the caller, so its name is looked up first.
        std::string by = Guard::UserOf(done.caller().get());
        auto respond = [&node, &request, by = std::move(by),
                        done = std::move(done)](const Status& status) mutable {
          if (status.ok()) {
            RUTILE_EVENT(node.regions().logger(), kInfo, kSetting, "access rules changed",
                         "requested", {"change", ChangeAccessRequest::Kind_Name(request.kind())},
                         {"user", request.user()}, {"role", request.role()}, {"by", by});
          }
          done(status);
        };
        placement::ChangeSetting(
            node.placement(), std::string(access::kPolicySetting),
            [request, api = node.identity().api](
                const placement::Settings& current) -> Result<std::optional<std::string>> {
              RUTILE_ASSIGN_OR_RETURN(
                  std::string next,
                  access::ApplyPolicyChange(EncodedPolicyOf(current), request, api));
              return std::optional(std::move(next));
            },
            std::move(respond));
      });
}

}  // namespace rutile::rpc
