#include "rpc/admin/access_calls.h"

#include <utility>

#include "access/policy.h"
#include "access/policy_change.h"
#include "placement/change_setting.h"
#include "proto/rutile/operator.pb.h"
#include "rpc/services/pd/placement_call.h"

namespace rutile::rpc {
namespace {

std::string PolicyIn(const placement::Settings& settings) {
  return settings.Find(access::kPolicySetting).value_or("");
}

}  // namespace

void RegisterAccessCalls(node::Node& node, Methods* methods) {
  methods->Handle<GetAccessRequest, AccessPolicy>(
      "/rutile.Operator/GetAccess",
      FromView<GetAccessRequest, AccessPolicy>(
          node.placement(), [](const auto&, const placement::State& state, AccessPolicy* policy) {
            if (policy->ParseFromString(PolicyIn(*state.settings))) return Status();
            return Status(Code::kCorruption, "the users and roles of the cluster cannot be read");
          }));
  methods->Handle<ChangeAccessRequest, OperatorDone>(
      "/rutile.Operator/ChangeAccess",
      [&node](const ChangeAccessRequest& request, OperatorDone* /*response*/, Done done) {
        placement::ChangeSetting(
            node.placement(), std::string(access::kPolicySetting),
            [request, api = node.identity().api](
                const placement::Settings& now) -> Result<std::optional<std::string>> {
              RUTILE_ASSIGN_OR_RETURN(std::string next,
                                      access::Changed(PolicyIn(now), request, api));
              return std::optional(std::move(next));
            },
            std::move(done));
      });
}

}  // namespace rutile::rpc
