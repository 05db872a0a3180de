#pragma once

#include <map>
#include <string>

#include "admission/group_bucket.h"
#include "admission/tenants.h"
#include "api/pd/resource_group_store.h"
#include "base/mutex.h"
#include "base/status.h"
#include "placement/placement.h"
#include "proto/resource_manager.pb.h"

namespace rutile::rpc {

// Hands out the tokens of resource groups on the placement leader, and adds up what clients report
// to have consumed.
//
// Buckets exist only in memory, and a new leader starts with new ones. Consumption is saved once a
// minute, so a change of leader loses at most that much of the statistics.
//
// Thread-safe. The references must outlive it.
class TokenServer {
 public:
  TokenServer(placement::Placement& placement, admission::Tenants& tenants)
      : placement_(placement), tenants_(tenants) {}

  // Fails if an amount is invalid, or if a group has a rate and this node is not the leader.
  Status Acquire(const resource_manager::TokenBucketsRequest& request,
                 resource_manager::TokenBucketsResponse* response);
  // Returns the total consumption of a group since it was created.
  resource_manager::Consumption ConsumptionOf(const placement::EtcdStore& etcd, const GroupId& id);

 private:
  struct Group {
    admission::GroupBucket bucket;
    resource_manager::Consumption unsaved = {};
    placement::Revision created = 0;  // It distinguishes groups that reuse a name.
    Instant saved_at = {};
    Instant used_at = {};
  };

  Group& GroupOf(const placement::EtcdStore& etcd, const GroupId& id) REQUIRES(mutex_);
  Status Serve(const resource_manager::TokenBucketsRequest& batch,
               const resource_manager::TokenBucketRequest& request,
               resource_manager::TokenBucketsResponse* response);
  void Record(const placement::EtcdStore& etcd, const GroupId& id,
              const resource_manager::Consumption& consumed);

  placement::Placement& placement_;
  admission::Tenants& tenants_;
  Mutex mutex_;
  std::map<std::string, Group> groups_ GUARDED_BY(mutex_);  // The key is GroupId::SettingsKey().
};

}  // namespace rutile::rpc
