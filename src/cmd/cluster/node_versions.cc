#include "cmd/cluster/node_versions.h"

#include <nlohmann/json.hpp>

#include "base/json.h"
#include "placement/cluster/store_tracker.h"

namespace rutile::cmd {

NodeVersions FindNodeVersions(const std::vector<MemberResponse>& members) {
  constexpr std::size_t kShortCommitDigits = 8;
  NodeVersions versions;
  // The start time of the newest process that any node has seen, by store id.
  std::map<std::uint64_t, std::uint64_t> started_ms;
  std::vector<std::uint64_t> older;
  for (const MemberResponse& responder : members) {
    if (!responder.status.ok()) continue;
    const auto status = ParseJson<nlohmann::json>(responder.status.value());
    for (const nlohmann::json& member : status["members"]) {
      const auto store = member["store_id"].get<std::uint64_t>();
      if (store == responder.store && !member.contains("rutile_version")) older.push_back(store);
      const std::string release = member.value("rutile_version", "");
      const auto started = member.value("started_ms", std::uint64_t{0});
      if (release.empty() || started < started_ms[store]) continue;
      started_ms[store] = started;
      const std::string commit = member.value("commit", "").substr(0, kShortCommitDigits);
      versions[store] = release;
      if (!commit.empty()) versions[store] += "+" + commit;
    }
  }
  for (const std::uint64_t store : older) versions.emplace(store, placement::kOlderRutileVersion);
  for (const MemberResponse& member : members) versions.emplace(member.store, kUnknownNodeVersion);
  return versions;
}

}  // namespace rutile::cmd
