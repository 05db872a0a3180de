#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "cmd/client_session.h"
#include "node/status_json.h"

namespace rutile::cmd {

// What the nodes at `addresses` say of themselves, in their order: objects of JSON, as text. All
// are asked at the same time, so that one that is silent costs the others none.
std::vector<Result<std::string>> AskNodes(ClientSession& session,
                                          const std::vector<std::string>& addresses,
                                          Duration timeout, node::StatusScope scope);

// A node of the cluster, and what it says of itself.
struct MemberAnswer {
  std::string name = {};
  std::string address = {};
  std::uint64_t store = 0;
  Result<std::string> status;  // As of AskNodes.
  // A node of another cluster answers at the address. `status` is an error that says so.
  bool is_foreign = false;
};
// Asks the endpoints, and then every member that the first to answer names. If the flags allow
// mixed clusters, endpoints of other clusters follow the members.
Result<std::vector<MemberAnswer>> AskMembers(ClientSession& session, const ClientFlags& flags,
                                             Duration timeout, node::StatusScope scope);

// Makes one call of each member, at the same time. Their `status` is the encoded answer.
Result<std::vector<MemberAnswer>> CallMembers(ClientSession& session, const ClientFlags& flags,
                                              const std::string& method, const std::string& request,
                                              Duration timeout);

}  // namespace rutile::cmd
