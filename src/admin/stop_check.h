#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "admin/cluster_health.h"
#include "admin/members.h"
#include "placement/cluster/labels.h"

// Decides whether nodes can be stopped without an outage.
namespace rutile::admin {

struct StopRequest {
  std::vector<std::string> nodes = {};  // Names, addresses or store ids.
  // The nodes that have all labels of one of these failure domains are stopped too.
  std::vector<placement::Labels> domains = {};
  Duration wait = {};  // The check is repeated for this long while it fails.
  // Asks a node what stops without `stopped`, if the nodes in `doubted` may not work.
  std::function<Result<node::OutageStatus>(const std::set<StoreId>& stopped,
                                           const std::set<StoreId>& doubted)>
      predict = {};
};

struct StopVerdict {
  // The error is set if no node has given its health. The other fields are then empty.
  Status no_health = {};
  node::Health health = {};
  node::OutageStatus outage = {};
  std::set<std::string> nodes = {};  // The names of the nodes to stop.
  // The other nodes that cannot be relied on, each with the reason.
  std::map<std::string, std::string> unreliable_nodes = {};

  bool can_stop() const { return outage.can_stop.value_or(false); }
};

Result<StopVerdict> CheckStop(const Members& members, const StopRequest& request);

}  // namespace rutile::admin
