#include "cmd/admin/node_settings.h"

#include <fmt/core.h>

#include <vector>

#include "cmd/commands.h"

namespace rutile::cmd {

Result<std::map<std::string, GetSettingsResponse>> FetchNodeSettings(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(
      const std::vector<admin::MemberResponse> nodes,
      session.members().CallAll("/rutile.Operator/GetSettings", "", session.timeout()));
  std::map<std::string, GetSettingsResponse> all;
  for (const auto& [name, bytes] : nodes) {
    if (bytes.status().code() == Code::kFailedPrecondition) return bytes.status();
    std::string problem(bytes.status().message());
    if (bytes.ok() && all[name].ParseFromString(bytes.value())) problem = all[name].error();
    if (!problem.empty()) PrintWarning(fmt::format("node {}: {}", name, problem));
  }
  return all;
}

}  // namespace rutile::cmd
