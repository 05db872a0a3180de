#include "job/expiry_clock.h"

#include <algorithm>

#include "codec/cluster_history.h"
#include "proto/pdpb.pb.h"

namespace rutile::job {

Status ExpiryClock::Refresh() {
  if (read_ms_ != 0 && Now() - read_at_ < Seconds(1)) return {};
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, cluster_.GetTimestamp());
  pdpb::GetAllStoresRequest request;
  request.mutable_header()->set_caller_component(codec::kClusterTimeCaller);
  RUTILE_ASSIGN_OR_RETURN(const auto all, cluster_.CallPlacementLeader<pdpb::GetAllStoresResponse>(
                                              "/pdpb.PD/GetAllStores", request));
  std::int64_t heartbeat_ns = 0;
  for (const metapb::Store& store : all.stores()) {
    heartbeat_ns = std::max(heartbeat_ns, store.last_heartbeat());
  }
  const std::uint64_t tso_ms = client::PhysicalMillis(client::Timestamp(timestamp));
  const auto heartbeat_ms = static_cast<std::uint64_t>(heartbeat_ns / 1'000'000);
  const bool is_ahead =
      heartbeat_ms > 0 &&
      tso_ms > heartbeat_ms + static_cast<std::uint64_t>(ToMilliseconds(max_heartbeat_age_));
  if (is_ahead && !is_tikv_) {
    RUTILE_ASSIGN_OR_RETURN(is_tikv_, cluster_.IsTikv());
  }
  if (!is_ahead) {
    read_ms_ = tso_ms;
  } else if (is_tikv_ == true) {
    read_ms_ = std::clamp(cluster_.process().WallMillis(), heartbeat_ms, tso_ms);
  } else {
    read_ms_ = heartbeat_ms;
  }
  read_at_ = Now();
  return {};
}

}  // namespace rutile::job
