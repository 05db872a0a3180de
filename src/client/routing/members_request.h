#pragma once

#include "codec/boundaries.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {

// Returns a request that names Rutile as its caller. A node answers it at once, even without a
// placement leader, so that commands can identify a cluster that has lost its quorum.
inline pdpb::GetMembersRequest OwnMembersRequest() {
  pdpb::GetMembersRequest request;
  request.mutable_header()->set_caller_id(codec::kExactBoundariesCaller);
  return request;
}

}  // namespace rutile::client
