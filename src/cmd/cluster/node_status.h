#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "cmd/client_session.h"
#include "node/status_json.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::cmd {

// Returns the status of each node in `addresses` as a serialized JSON object, in the same order.
// The nodes are queried concurrently, so an unresponsive one does not delay the others.
std::vector<Result<std::string>> FetchNodeStatuses(ClientSession& session,
                                                   const std::vector<std::string>& addresses,
                                                   Duration timeout, node::StatusScope scope);

// A member of the cluster and its response to a call.
struct MemberResponse {
  std::string name = {};
  std::string address = {};
  std::uint64_t store = 0;
  // The JSON status from FetchMemberStatuses(), or the serialized response from CallMembers().
  Result<std::string> status;
  // True if a node of another cluster responded at the address. `status` is then an error.
  bool is_foreign = false;
  // True if the store is being decommissioned, which includes a store that was replaced.
  bool is_leaving = false;
};
// Gets the member list from the first endpoint that responds, and returns the status of every
// member. If the flags allow mixed clusters, endpoints of other clusters are appended.
Result<std::vector<MemberResponse>> FetchMemberStatuses(ClientSession& session, Duration timeout,
                                                        node::StatusScope scope);

// Calls `method` on all members concurrently. Each `status` holds the serialized response.
Result<std::vector<MemberResponse>> CallMembers(ClientSession& session, const std::string& method,
                                                const std::string& request, Duration timeout);

// Returns the settings of each node that responds, by node name, and warns about the other nodes.
Result<std::map<std::string, GetSettingsResponse>> FetchNodeSettings(ClientSession& session);

// Returns the cluster's API version, "v1" or "v2". It is empty if the nodes do not report one.
Result<std::string> FetchApiVersion(ClientSession& session);

// Returns whether a call has failed without any answer from its node.
bool IsUnreachable(const Status& error);

}  // namespace rutile::cmd
