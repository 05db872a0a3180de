#pragma once

#include "node/node.h"
#include "rpc/dispatch/methods.h"

namespace rutile {
class ChangeMembersRequest;
class ChangeMembersResponse;
class SplitRegionRequest;
class SplitRegionResponse;
}  // namespace rutile

namespace rutile::rpc {

// Serves the calls that Rutile's own tools make to a node: its status as JSON (see
// docs/operations/status.md), its routing table, and membership changes, splits and leader
// transfers of the regions that it leads.
//
// Thread-safe: it has no state of its own.
class NodeService {
 public:
  // `node` must outlive the service, which must outlive the server.
  explicit NodeService(node::Node& node) : node_(node) {}

  void Register(Methods* methods);

 private:
  void ChangeMembers(const ChangeMembersRequest& request, ChangeMembersResponse* response,
                     Done done);
  void SplitRegion(const SplitRegionRequest& request, SplitRegionResponse* response, Done done);

  node::Node& node_;
};

}  // namespace rutile::rpc
