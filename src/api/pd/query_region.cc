#include "api/pd/query_region.h"

#include <optional>
#include <utility>

#include "api/common/convert.h"
#include "api/pd/placement_call.h"
#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

using placement::Placement;
using placement::Route;

// Adds the region to the response unless it is already there. Returns its id, or 0 if there is no
// route.
std::uint64_t AddRegion(const std::optional<Route>& route, pdpb::QueryRegionResponse* response) {
  if (!route) return 0;
  const std::uint64_t id = route->region.id.value();
  pdpb::RegionResponse& region = (*response->mutable_regions_by_id())[id];
  if (!region.has_region()) {
    ToProto(route->region, region.mutable_region());
    if (route->leader) ToProto(*route->leader, region.mutable_leader());
  }
  return id;
}

pdpb::QueryRegionResponse LookUpRegions(const Placement& placement,
                                        const pdpb::QueryRegionRequest& request) {
  pdpb::QueryRegionResponse response;
  response.mutable_header()->set_cluster_id(placement.cluster().value());
  for (const std::string& key : request.keys()) {
    response.add_key_id_map(AddRegion(placement.regions().FindRoute(key), &response));
  }
  for (const std::string& key : request.prev_keys()) {
    response.add_prev_key_id_map(AddRegion(placement.regions().FindRouteBefore(key), &response));
  }
  for (const std::uint64_t id : request.ids()) {
    AddRegion(placement.regions().FindRoute(RegionId(id)), &response);
  }
  return response;
}

class QueryRegionStream final : public transport::TypedStreamHandler<pdpb::QueryRegionRequest> {
 public:
  QueryRegionStream(const Placement& placement, std::shared_ptr<transport::StreamSender> sender)
      : placement_(placement), sender_(std::move(sender)) {}

  void OnTyped(const pdpb::QueryRegionRequest& request) override {
    Status status = CheckCluster(request.header().cluster_id(), placement_.cluster());
    if (!status.ok()) return sender_->Finish(std::move(status));
    sender_->Send(LookUpRegions(placement_, request));
  }
  void OnHalfClosed() override { sender_->Finish(Status()); }
  void OnClosed(const Status& /*status*/) override {}

 private:
  const Placement& placement_;
  const std::shared_ptr<transport::StreamSender> sender_;
};

}  // namespace

std::unique_ptr<transport::StreamHandler> NewQueryRegionStream(
    const Placement& placement, std::shared_ptr<transport::StreamSender> sender) {
  return std::make_unique<QueryRegionStream>(placement, std::move(sender));
}

}  // namespace rutile::rpc
