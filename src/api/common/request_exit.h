#pragma once

#include <cstdint>

#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "store/region_access.h"

namespace rutile::rpc {

// Decides whether the client of a request waits for this replica or is sent to another. Every
// response to a request for a region passes through it, whichever stage has produced it; see
// store/redirection.h.
//
// Thread-safe, and cheap to copy. `regions` outlives it.
class RequestExit {
 public:
  RequestExit(const store::RegionAccess& regions, const kvrpcpb::Context& route, bool is_read)
      : regions_(&regions),
        region_(route.region_id()),
        is_follower_read_(is_read && (route.replica_read() || route.stale_read())) {}

  // Replaces an error that asks the client to wait, unless this replica may serve it later.
  void Apply(errorpb::Error* error) const;
  template <class Response>
  void Apply(Response* response) const {
    if constexpr (requires { response->region_error(); }) {
      if (response->has_region_error()) Apply(response->mutable_region_error());
    }
  }

 private:
  const store::RegionAccess* regions_;
  std::uint64_t region_;  // It may be an alias.
  bool is_follower_read_;
};

}  // namespace rutile::rpc
