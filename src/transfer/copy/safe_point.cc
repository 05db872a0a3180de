#include "transfer/copy/safe_point.h"

#include <algorithm>

#include "proto/pdpb.pb.h"

namespace rutile::copy {

Status SafePoint::Renew() {
  renewed_at_ = clock_.Now();
  RUTILE_RETURN_IF_ERROR(cluster_.SetGcBarrier(service(), timestamp_, ttl_));
  // With PD, a client that runs GC can ignore service safe points.
  RUTILE_ASSIGN_OR_RETURN(const auto gc,
                          cluster_.CallPlacementLeader<pdpb::GetGCSafePointResponse>(
                              "/pdpb.PD/GetGCSafePoint", pdpb::GetGCSafePointRequest()));
  if (gc.safe_point() <= timestamp_) return {};
  return Status(Code::kOutOfRange,
                "GC has passed the copy's timestamp in spite of its service safe point; stop the "
                "client that runs GC, or give it a longer life time");
}

Status SafePoint::RenewIfDue() {
  const Duration interval = std::min<Duration>(ttl_ / 4, Seconds(30));
  return clock_.Now() - renewed_at_ < interval ? Status() : Renew();
}

void SafePoint::Remove() {
  static_cast<void>(cluster_.SetGcBarrier(service(), timestamp_, Duration()));
}

}  // namespace rutile::copy
