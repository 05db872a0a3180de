#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "base/status.h"
#include "placement/placement.h"

namespace rutile::server {

// This setting records that the cluster has had its first administrator.
inline constexpr char kFirstAdminSetting[] = "first-admin";

// Returns the serialized `policy` with a user `name` who has the admin right on all keys.
Result<std::string> WithAdministrator(std::string policy, const std::string& name);

// Returns the change that makes the upgrade hold of node `self` in `state` match its
// --cluster-version `flag`, if one is needed.
std::optional<placement::PutValue> ChangeOfUpgradeHold(const placement::State& state, StoreId self,
                                                       std::uint64_t flag);

// Stores those of a node's flags in placement that must hold for the whole cluster, so that they
// bind the other nodes and outlast this one.
//
// One thread calls Publish(). The object must outlive placement's callbacks.
class FlagPublisher {
 public:
  struct Flags {
    bool enforces_access = false;
    std::uint64_t cluster_version = placement::cluster_version::kNewest;
    std::string first_admin = {};
  };

  // Proposes one of the changes that placement lacks, unless one is in flight. Call it
  // periodically.
  void Publish(const Flags& flags, placement::Placement& placement);

 private:
  std::atomic<bool> is_proposing_ = false;
};

}  // namespace rutile::server
