#include "server/settings/flag_publisher.h"

#include <optional>

#include "access/policy.h"
#include "access/policy_change.h"
#include "codec/reserved_keys.h"
#include "placement/change_setting.h"
#include "proto/rutile/operator.pb.h"
#include "server/settings/settings.h"

namespace rutile::server {
namespace {

using SettingValue = Result<std::optional<std::string>>;

// A removed node runs for a moment longer, and must not undo what has been changed since.
bool IsRemoved(const placement::State& state, StoreId self) {
  return state.StateOf(self) == placement::StoreState::kTombstone;
}

void CreateFirstAdmin(placement::Placement& placement, const std::string& name,
                      UniqueFunction<void(Status)> done) {
  const auto add = [name](const placement::Settings& now) -> SettingValue {
    if (now.Find(kFirstAdminSetting)) return Status(Code::kAlreadyExists, "another node was first");
    RUTILE_ASSIGN_OR_RETURN(std::string policy,
                            WithAdministrator(now.Find(access::kPolicySetting).value_or(""), name));
    return std::optional(std::move(policy));
  };
  placement::ChangeSetting(placement, std::string(access::kPolicySetting), add,
                           [&placement, name, done = std::move(done)](const Status& added) mutable {
                             if (!added.ok()) return done(added);
                             const auto mark = [name](const placement::Settings&) {
                               return SettingValue(std::optional(name));
                             };
                             placement::ChangeSetting(placement, kFirstAdminSetting, mark,
                                                      std::move(done));
                           });
}

}  // namespace

Result<std::string> WithAdministrator(std::string policy, const std::string& name) {
  ChangeAccessRequest change;
  change.set_user(name);
  change.set_role("admin");
  change.mutable_grant()->set_right(AccessGrant::ADMIN);
  for (const ChangeAccessRequest::Kind kind :
       {ChangeAccessRequest::ADD_USER, ChangeAccessRequest::GRANT, ChangeAccessRequest::ASSIGN}) {
    change.set_kind(kind);
    // A grant on all keys is the same in both API versions.
    RUTILE_ASSIGN_OR_RETURN(policy,
                            access::ApplyPolicyChange(policy, change, codec::ApiVersion::kV1));
  }
  return policy;
}

std::optional<placement::PutValue> ChangeOfUpgradeHold(const placement::State& state, StoreId self,
                                                       std::uint64_t flag) {
  if (IsRemoved(state, self)) return std::nullopt;
  placement::PutValue hold{.key = std::string(codec::kUpgradeHoldPrefix) + ToString(self)};
  // Below kMoves, only a recovery removes a node, and it must be able to raise the version.
  if (flag >= placement::cluster_version::kMoves && flag < placement::cluster_version::kNewest) {
    hold.value = std::to_string(flag);
  }
  if (state.etcd.Get(hold.key) == hold.value) return std::nullopt;
  return hold;
}

void FlagPublisher::Publish(const Flags& flags, placement::Placement& placement) {
  if (!placement.Leader() || is_proposing_.exchange(true)) return;
  // After a failure, the next call tries again.
  const auto done = [this](const auto& /*outcome*/) { is_proposing_ = false; };
  const std::shared_ptr<const placement::State> state = placement.View();
  if (const auto hold = ChangeOfUpgradeHold(*state, placement.self(), flags.cluster_version)) {
    return placement.Execute(*hold, done);
  }
  if (state->cluster_version < placement::cluster_version::kSettings ||
      IsRemoved(*state, placement.self())) {
    return done(Status());
  }
  const std::string mode = NameInCluster("access-control");
  if (flags.enforces_access && state->settings->Find(mode) != "on") {
    const auto on = [](const placement::Settings&) {
      return SettingValue(std::optional<std::string>("on"));
    };
    return placement::ChangeSetting(placement, mode, on, done);
  }
  if (!flags.first_admin.empty() && !state->settings->Find(kFirstAdminSetting)) {
    return CreateFirstAdmin(placement, flags.first_admin, done);
  }
  done(Status());
}

}  // namespace rutile::server
