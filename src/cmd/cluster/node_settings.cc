#include "cmd/cluster/node_settings.h"

#include <vector>

#include "cmd/cluster/node_status.h"
#include "cmd/commands.h"

namespace rutile::cmd {

Result<std::map<std::string, GetSettingsResponse>> FetchNodeSettings(ClientSession& session,
                                                                     const ClientFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<MemberResponse> nodes,
                          CallMembers(session, flags, "/rutile.Operator/GetSettings", "",
                                      Milliseconds(flags.timeout_ms)));
  std::map<std::string, GetSettingsResponse> all;
  for (const MemberResponse& node : nodes) {
    if (node.status.status().code() == Code::kFailedPrecondition) return node.status.status();
    std::string problem(node.status.status().message());
    if (node.status.ok() && all[node.name].ParseFromString(node.status.value())) {
      problem = all[node.name].error();
    }
    if (!problem.empty()) PrintWarning("node " + node.name + ": " + problem);
  }
  return all;
}

}  // namespace rutile::cmd
