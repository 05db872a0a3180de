#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "placement/etcd/etcd_store.h"
#include "proto/resource_manager.pb.h"

// Resource groups are stored under the etcd keys that TiDB watches; see
// docs/internals/formats/placement.md.
namespace rutile::rpc {

inline constexpr std::size_t kMaxResourceGroups = 8192;
inline constexpr std::size_t kMaxGroupNameBytes = 32;
// The key of the configuration that the controllers in all TiDB servers share.
inline constexpr char kControllerConfigKey[] = "resource_group/controller";

// Identifies a resource group.
struct GroupId {
  static constexpr std::uint32_t kNoKeyspace = UINT32_MAX;

  // Returns the group called `group` in the keyspace that `message` names.
  template <class Message>
  static GroupId Of(const Message& message, std::string group) {
    return {message.has_keyspace_id() ? message.keyspace_id().value() : kNoKeyspace,
            std::move(group)};
  }

  bool is_default() const;
  std::string SettingsKey() const;
  std::string ConsumptionKey() const;

  std::uint32_t keyspace = kNoKeyspace;
  std::string name = {};
};

// Returns an error that names what is wrong with a group that a client wants to store.
Status CheckResourceGroup(const placement::EtcdStore& etcd,
                          const resource_manager::ResourceGroup& group);

// The group `default` exists without being stored, and then has no limits.
std::optional<resource_manager::ResourceGroup> FindResourceGroup(const placement::EtcdStore& etcd,
                                                                 const GroupId& id);
// Returns the groups of a keyspace in the order of their names.
std::vector<resource_manager::ResourceGroup> ListResourceGroups(const placement::EtcdStore& etcd,
                                                                std::uint32_t keyspace);

}  // namespace rutile::rpc
