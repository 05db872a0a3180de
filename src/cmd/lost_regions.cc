#include "cmd/lost_regions.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <nlohmann/json.hpp>
#include <tuple>
#include <utility>

#include "base/json.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

struct Replica {
  const NodeStatus* node = nullptr;
  Json status = {};
};

std::tuple<std::uint64_t, std::uint64_t> AgeOf(const Json& replica) {
  return {replica["version"], replica["conf_version"]};
}

std::tuple<std::uint64_t, std::uint64_t> LogOf(const Json& replica) {
  const Json& terms = replica["terms"];
  const std::uint64_t term = terms.empty() ? 0 : terms.back()["term"].get<std::uint64_t>();
  return {term, replica["last"]};
}

bool Votes(const Json& member) { return member["role"] != "learner"; }

std::string Describe(const Json& replica) {
  if (replica["kind"] == "placement") return "placement";
  const std::string start = replica["start_key"], end = replica["end_key"];
  return (start.empty() ? "first" : start) + " ... " + (end.empty() ? "last" : end);
}

}  // namespace

std::vector<LostRegion> FindLostRegions(const std::vector<NodeStatus>& nodes,
                                        const std::set<std::uint64_t>& lost) {
  std::map<std::uint64_t, std::vector<Replica>> regions;
  std::map<std::uint64_t, std::string> names;
  for (const NodeStatus& node : nodes) {
    const Json status = ParseJson<Json>(node.json);
    for (const Json& member : status["members"]) names[member["store_id"]] = member["name"];
    for (const Json& replica : status["replicas"]) {
      regions[replica["region"]].push_back({.node = &node, .status = replica});
    }
  }
  std::vector<LostRegion> found;
  for (const auto& [id, replicas] : regions) {
    // By the newest descriptor that anybody has.
    const Json& newest = std::ranges::max_element(replicas, {}, [](const Replica& replica) {
                           return AgeOf(replica.status);
                         })->status;
    std::size_t voters = 0;
    LostRegion region{.region = id, .what = Describe(newest)};
    std::set<std::uint64_t> members;
    for (const Json& member : newest["members"]) {
      members.insert(member["peer"].get<std::uint64_t>());
      if (!Votes(member)) continue;
      ++voters;
      const auto store = member["store"].get<std::uint64_t>();
      if (!lost.contains(store)) continue;
      region.lost.push_back(names.contains(store) ? names[store] : std::to_string(store));
    }
    if ((voters - region.lost.size()) * 2 > voters) continue;
    const Replica* best = nullptr;
    for (const Replica& replica : replicas) {
      if (!members.contains(replica.status["peer"]) || replica.status.contains("poisoned"))
        continue;
      if (best == nullptr || LogOf(replica.status) > LogOf(best->status)) best = &replica;
    }
    if (best != nullptr) {
      region.node = best->node->name;
      region.address = best->node->address;
      std::tie(region.last_term, region.last) = LogOf(best->status);
      region.committed = best->status["committed"];
    }
    found.push_back(std::move(region));
  }
  return found;
}

}  // namespace rutile::cmd
