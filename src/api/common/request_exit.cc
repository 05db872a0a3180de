#include "api/common/request_exit.h"

#include "api/common/convert.h"
#include "codec/boundaries.h"
#include "store/redirection.h"

namespace rutile::rpc {

void RequestExit::Apply(errorpb::Error* error) const {
  const bool is_busy = error->has_server_is_busy();
  if (region_ == 0 || (!is_busy && !error->has_proposal_in_merging_mode())) return;
  const RegionId region = codec::ResolveRegionAlias(region_);
  const auto redirection =
      store::RedirectionFrom(region, regions_->GetLeaseState(region), is_busy && is_follower_read_);
  if (!redirection) return;
  error->Clear();
  ToProto(*redirection, error);
}

}  // namespace rutile::rpc
