#include "admin/node_versions.h"

#include <cstdint>

#include "placement/cluster/store_tracker.h"

namespace rutile::admin {

NodeVersions FindNodeVersions(const std::vector<Member>& members) {
  constexpr std::size_t kShortCommitDigits = 8;
  NodeVersions versions;
  // The start time of the newest process that any node has seen.
  std::map<StoreId, std::uint64_t> started_ms;
  std::vector<StoreId> older;
  for (const Member& responder : members) {
    if (!responder.status.ok()) continue;
    for (const node::ListedMember& member : responder.status.value().members) {
      if (member.store == responder.store && !member.rutile_version) older.push_back(member.store);
      const std::string release = member.rutile_version.value_or("");
      if (release.empty() || member.started_ms < started_ms[member.store]) continue;
      started_ms[member.store] = member.started_ms;
      versions[member.store] = release;
      if (!member.commit.empty())
        versions[member.store] += "+" + member.commit.substr(0, kShortCommitDigits);
    }
  }
  for (const StoreId store : older) versions.emplace(store, placement::kOlderRutileVersion);
  for (const Member& member : members) versions.emplace(member.store, kUnknownNodeVersion);
  return versions;
}

}  // namespace rutile::admin
