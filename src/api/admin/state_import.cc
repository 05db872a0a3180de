#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <set>

#include "access/policy.h"
#include "api/admin/cluster_state.h"
#include "api/pd/resource_group_store.h"
#include "base/printable.h"
#include "base/text.h"
#include "codec/cluster_settings.h"
#include "codec/reserved_keys.h"
#include "node/health/health_monitor.h"
#include "placement/rules/rule_change.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::rpc {
namespace {

constexpr std::string_view kKeyspaceLimitPrefix = "limit/keyspace/";
constexpr char kDiffers[] = "the cluster has another";
constexpr char kLacksKeyspace[] = "its keyspace is not restored";
constexpr char kHasOtherIds[] = "they name keys, and the keyspaces have other ids here";

// Protobuf's maps have no order, but reports need one.
template <class Value>
std::map<std::string, Value> Sorted(const google::protobuf::Map<std::string, Value>& values) {
  return {values.begin(), values.end()};
}

bool HaveSameGrants(const AccessRole& a, const AccessRole& b) {
  return a.SerializeAsString() == b.SerializeAsString();
}

// Plans one import. An item that the cluster has already is never replaced.
class StatePlanner {
 public:
  StatePlanner(const placement::State& state, const ImportStateRequest& request)
      : state_(state), current_(ExportState(state)), request_(request) {}

  Result<StateImport> Plan(std::uint64_t replicas) {
    for (const ClusterState::Entry& entry : request_.state().settings()) {
      if (entry.key() == access::kPolicySetting) {
        RUTILE_RETURN_IF_ERROR(PlanAccess(entry.value()));
      } else if (!entry.key().starts_with(codec::kNodeSettingPrefix)) {
        PlanSetting(entry);
      }
    }
    for (const ClusterState::Entry& entry : request_.state().values())
      RUTILE_RETURN_IF_ERROR(PlanValue(entry));
    RUTILE_RETURN_IF_ERROR(PlanRules(replicas));
    RUTILE_RETURN_IF_ERROR(PlanReplicas());
    return std::move(plan_);
  }

 private:
  void Add(const std::string& what) { plan_.report.add_added(Printable(what)); }
  void LeaveOut(const std::string& what, const char* why) {
    plan_.report.add_left_out(Printable(what) + ", because " + why);
  }
  // Reports an item, and returns whether it must be added.
  bool IsLacking(const std::string& what, bool exists, bool is_equal) {
    if (!exists) Add(what);
    if (exists && !is_equal) LeaveOut(what, kDiffers);
    return !exists;
  }

  std::optional<std::uint32_t> MapKeyspace(std::uint32_t id) const {
    const auto found = request_.keyspaces().find(id);
    return found == request_.keyspaces().end() ? std::nullopt : std::optional(found->second);
  }
  bool KeepsKeyspaceIds() const {
    return std::ranges::all_of(request_.keyspaces(),
                               [](const auto& ids) { return ids.first == ids.second; });
  }

  AccessRole MapGrants(const std::string& name, const AccessRole& role) {
    AccessRole mapped;
    for (const AccessGrant& grant : role.grants()) {
      const std::optional<std::uint32_t> keyspace = MapKeyspace(grant.keyspace());
      if (grant.has_keyspace() && !keyspace) {
        LeaveOut("a grant of role " + name, kLacksKeyspace);
        continue;
      }
      AccessGrant& copy = *mapped.add_grants() = grant;
      if (keyspace && grant.has_keyspace()) copy.set_keyspace(*keyspace);
    }
    return mapped;
  }

  Status PlanAccess(const std::string& encoded) {
    AccessPolicy theirs;
    AccessPolicy merged;
    if (!theirs.ParseFromString(encoded) ||
        !merged.ParseFromString(state_.settings->Find(access::kPolicySetting).value_or(""))) {
      return {Code::kInvalidArgument, "the users and roles cannot be parsed"};
    }
    const int added_before = plan_.report.added_size();
    // A restored user must not get the rights of another role that has the same name.
    std::set<std::string> other_roles;
    for (const auto& [name, original] : Sorted(theirs.roles())) {
      const AccessRole role = MapGrants(name, original);
      const bool exists = merged.roles().contains(name);
      const bool is_equal = exists && HaveSameGrants(merged.roles().at(name), role);
      if (IsLacking("role " + name, exists, is_equal)) (*merged.mutable_roles())[name] = role;
      if (exists && !is_equal) other_roles.insert(name);
    }
    for (const auto& [name, original] : Sorted(theirs.users())) {
      AccessUser user = original;
      user.clear_roles();
      for (const std::string& role : original.roles()) {
        if (!other_roles.contains(role)) user.add_roles(role);
      }
      const bool exists = merged.users().contains(name);
      const bool is_equal =
          exists && merged.users().at(name).SerializeAsString() == user.SerializeAsString();
      if (IsLacking("user " + name, exists, is_equal)) (*merged.mutable_users())[name] = user;
    }
    if (plan_.report.added_size() == added_before) return {};
    plan_.settings.emplace_back(access::kPolicySetting, merged.SerializeAsString());
    const Status is_valid = access::Policy::Decode(merged.SerializeAsString()).status();
    return is_valid.ok() ? Status() : Status(Code::kInvalidArgument, is_valid.message());
  }

  void PlanSetting(const ClusterState::Entry& entry) {
    std::string name = entry.key();
    std::string what = name == "pd" ? "the scheduling settings" : name;
    std::ranges::replace(what, '/', ' ');
    if (name.starts_with(kKeyspaceLimitPrefix)) {
      const auto id = ParseInteger<std::uint32_t>(name.substr(kKeyspaceLimitPrefix.size()));
      const std::optional<std::uint32_t> keyspace = id ? MapKeyspace(*id) : std::nullopt;
      if (!keyspace) return LeaveOut(what, kLacksKeyspace);
      name = fmt::format("{}{}", kKeyspaceLimitPrefix, *keyspace);
    }
    const auto found = std::ranges::find(current_.settings(), name, &ClusterState::Entry::key);
    const bool exists = found != current_.settings().end();
    if (IsLacking(what, exists, exists && found->value() == entry.value()))
      plan_.settings.emplace_back(name, entry.value());
  }

  Status PlanValue(ClusterState::Entry entry) {
    std::string what = entry.key();
    if (!IsBackedUpValue(entry.key())) {
      LeaveOut(what, "this release does not know it");
      return {};
    }
    if (entry.key().starts_with("resource_group/") && entry.key() != kControllerConfigKey) {
      resource_manager::ResourceGroup group;
      if (!group.ParseFromString(entry.value()))
        return {Code::kInvalidArgument, Printable(what) + " cannot be parsed"};
      what = "resource group " + group.name();
      if (const std::uint32_t id = GroupId::Of(group, "").keyspace; id != GroupId::kNoKeyspace) {
        const std::optional<std::uint32_t> keyspace = MapKeyspace(id);
        if (!keyspace) {
          LeaveOut(what, kLacksKeyspace);
          return {};
        }
        group.mutable_keyspace_id()->set_value(*keyspace);
        entry.set_key(GroupId::Of(group, group.name()).SettingsKey());
        entry.set_value(group.SerializeAsString());
      }
    } else if (entry.key() == codec::kMinRetentionKey) {
      what = "the minimum retention of versions";
    } else if (entry.key() != kControllerConfigKey && !KeepsKeyspaceIds()) {
      LeaveOut(what, kHasOtherIds);
      return {};
    }
    const placement::EtcdKeyValuePtr stored = state_.etcd.Find(entry.key());
    if (IsLacking(what, stored != nullptr, stored != nullptr && stored->value == entry.value())) {
      plan_.commands.emplace_back(
          placement::CompareAndPutValue{.key = entry.key(), .value = entry.value()});
    }
    return {};
  }

  Status PlanRules(std::uint64_t replicas) {
    constexpr char kWhat[] = "the placement rules";
    const std::string& rules = request_.state().rules();
    if (rules.empty()) return {};
    if (!KeepsKeyspaceIds()) {
      LeaveOut(kWhat, kHasOtherIds);
      return {};
    }
    if (!IsLacking(kWhat, state_.rules != nullptr, rules == current_.rules())) return {};
    Result<placement::RulePatch> patch = placement::DecodeRulePatch(rules);
    if (!patch.ok())
      return Status(Code::kInvalidArgument, patch.status().message()).WithContext(kWhat);
    RUTILE_ASSIGN_OR_RETURN(placement::ChangeRules change,
                            PrepareRuleChange(state_, replicas, std::move(patch).value()));
    if (!change.patch.empty()) plan_.commands.emplace_back(std::move(change));
    return {};
  }

  Status PlanReplicas() {
    const std::uint64_t count = request_.state().replicas();
    if (count > placement::kMaxReplicas)
      return {Code::kInvalidArgument, fmt::format("{} replicas are too many", count)};
    if (count == 0 || !IsLacking(fmt::format("the replica count {}", count),
                                 current_.replicas() != 0, current_.replicas() == count))
      return {};
    plan_.commands.emplace_back(placement::SetReplicas{count});
    plan_.commands.emplace_back(
        placement::PutValue{.key = node::HealthMonitor::kReplicasChosenKey, .value = "1"});
    return {};
  }

  const placement::State& state_;
  const ClusterState current_;
  const ImportStateRequest& request_;
  StateImport plan_;
};

}  // namespace

Result<StateImport> PlanStateImport(const placement::State& state, std::uint64_t replicas,
                                    const ImportStateRequest& request) {
  return StatePlanner(state, request).Plan(replicas);
}

}  // namespace rutile::rpc
