#include "api/pd/resource_group_store.h"

#include <fmt/core.h>

#include <algorithm>

#include "admission/tenants.h"

namespace rutile::rpc {
namespace {

constexpr std::size_t kMaxGroupBytes = 4096;
constexpr std::uint32_t kMaxGroupPriority = 16;

resource_manager::ResourceGroup UnlimitedDefaultGroup(std::uint32_t keyspace) {
  resource_manager::ResourceGroup group;
  group.set_name(std::string(admission::kDefaultGroup));
  group.set_mode(resource_manager::RUMode);
  group.set_priority(kMaxGroupPriority / 2);
  auto* const settings = group.mutable_r_u_settings()->mutable_r_u()->mutable_settings();
  settings->set_fill_rate(INT32_MAX);
  settings->set_burst_limit(-1);
  if (keyspace != GroupId::kNoKeyspace) group.mutable_keyspace_id()->set_value(keyspace);
  return group;
}

}  // namespace

bool GroupId::is_default() const { return name == admission::kDefaultGroup; }

std::string GroupId::SettingsKey() const {
  if (keyspace == kNoKeyspace) return "resource_group/settings/" + name;
  return fmt::format("resource_group/keyspace/settings/{}/{}", keyspace, name);
}

std::string GroupId::ConsumptionKey() const {
  return fmt::format("rutile/resource_group/consumption/{}/{}", keyspace, name);
}

Status CheckResourceGroup(const placement::EtcdStore& etcd,
                          const resource_manager::ResourceGroup& group) {
  const auto invalid = [](const std::string& why) {
    return Status(Code::kInvalidArgument, "invalid resource group: " + why);
  };
  if (group.name().empty() || group.name().size() > kMaxGroupNameBytes) {
    return invalid(fmt::format("its name must have 1 to {} bytes", kMaxGroupNameBytes));
  }
  if (group.mode() != resource_manager::RUMode || !group.r_u_settings().r_u().has_settings()) {
    return invalid("it must have a rate in request units");
  }
  if (group.priority() > kMaxGroupPriority) {
    return invalid(fmt::format("its priority must be at most {}", kMaxGroupPriority));
  }
  if (group.ByteSizeLong() > kMaxGroupBytes) {
    return invalid(fmt::format("its settings must fit into {} bytes", kMaxGroupBytes));
  }
  if (etcd.Find(GroupId::Of(group, group.name()).SettingsKey()) != nullptr) return {};
  std::size_t stored = 0;
  etcd.Visit(placement::EtcdKeyRange::WithPrefix("resource_group/"), placement::EtcdStore::kNewest,
             [&stored](const auto& entry) {
               return entry->key == kControllerConfigKey || ++stored < kMaxResourceGroups;
             });
  if (stored < kMaxResourceGroups) return {};
  return invalid(fmt::format("the cluster has {} groups; drop one first", kMaxResourceGroups));
}

std::optional<resource_manager::ResourceGroup> FindResourceGroup(const placement::EtcdStore& etcd,
                                                                 const GroupId& id) {
  const placement::EtcdKeyValuePtr stored = etcd.Find(id.SettingsKey());
  resource_manager::ResourceGroup group;
  if (stored != nullptr && group.ParseFromString(stored->value)) return group;
  if (id.is_default()) return UnlimitedDefaultGroup(id.keyspace);
  return std::nullopt;
}

std::vector<resource_manager::ResourceGroup> ListResourceGroups(const placement::EtcdStore& etcd,
                                                                std::uint32_t keyspace) {
  std::vector<resource_manager::ResourceGroup> groups;
  etcd.Visit(placement::EtcdKeyRange::WithPrefix(GroupId{keyspace}.SettingsKey()),
             placement::EtcdStore::kNewest, [&groups](const placement::EtcdKeyValuePtr& stored) {
               if (!groups.emplace_back().ParseFromString(stored->value)) groups.pop_back();
               return groups.size() < kMaxResourceGroups;
             });
  const auto place = std::ranges::partition_point(
      groups, [](const auto& group) { return group.name() < admission::kDefaultGroup; });
  if (place == groups.end() || place->name() != admission::kDefaultGroup) {
    groups.insert(place, UnlimitedDefaultGroup(keyspace));
  }
  return groups;
}

}  // namespace rutile::rpc
