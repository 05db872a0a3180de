#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/json.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/lost_regions.h"
#include "cmd/node_status.h"
#include "env/posix/posix_clock.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {
namespace {

constexpr Duration kNodeTimeout = Seconds(3);
constexpr Duration kPatience = Seconds(60);
constexpr Duration kLookEvery = Milliseconds(500);

struct RecoverFlags {
  ClientFlags client = {};
  std::vector<std::string> lost = {};
  bool is_meant = false;
};

struct Cluster {
  std::vector<NodeStatus> nodes = {};     // That answer.
  std::set<std::uint64_t> lost = {};      // Stores that were named.
  std::vector<std::string> unknown = {};  // Names that nobody knows.
  std::vector<std::string> alive = {};    // Named, and answer.
  std::vector<std::string> silent = {};   // Not named, and do not.
};

Result<Cluster> Look(ClientSession& session, const RecoverFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<MemberAnswer> members,
                          AskMembers(session, flags.client, kNodeTimeout, {}));
  Cluster cluster{.unknown = flags.lost};
  for (const MemberAnswer& member : members) {
    const bool answers = member.status.ok();
    const bool is_named = std::erase(cluster.unknown, member.name) > 0;
    if (is_named) cluster.lost.insert(member.store);
    if (answers) {
      cluster.nodes.push_back(
          {.name = member.name, .address = member.address, .json = member.status.value()});
    }
    if (answers == is_named) (is_named ? cluster.alive : cluster.silent).push_back(member.name);
  }
  return cluster;
}

std::string Join(const std::vector<std::string>& names) {
  std::string all;
  for (const std::string& name : names) all += (all.empty() ? "" : ", ") + name;
  return all;
}

Status Check(const Cluster& cluster) {
  if (!cluster.unknown.empty()) {
    return Status(Code::kNotFound,
                  "there is no node " + Join(cluster.unknown) + "; `rutile node list` shows all");
  }
  if (!cluster.alive.empty()) {
    return Status(
        Code::kFailedPrecondition,
        "node " + Join(cluster.alive) + " answers and is not lost; stop it for good first");
  }
  if (!cluster.silent.empty()) {
    return Status(Code::kFailedPrecondition,
                  "node " + Join(cluster.silent) +
                      " does not answer either: start it, since it may have what others lack, or "
                      "name it as lost");
  }
  return {};
}

void Print(const std::vector<LostRegion>& regions) {
  for (const LostRegion& region : regions) {
    const auto id = static_cast<unsigned long long>(region.region);
    if (region.node.empty()) {
      std::printf("region %llu (%s): no replica is left, all of it is lost\n", id,
                  region.what.c_str());
      continue;
    }
    std::printf(
        "region %llu (%s): goes on with %s, whose log ends at %llu@%llu; it knows that all up "
        "to %llu was committed. Lost is what only %s had after that end\n",
        id, region.what.c_str(), region.node.c_str(), static_cast<unsigned long long>(region.last),
        static_cast<unsigned long long>(region.last_term),
        static_cast<unsigned long long>(region.committed), Join(region.lost).c_str());
  }
}

template <class Response, class Request>
Result<Response> CallNode(ClientSession& session, const std::string& address,
                          const std::string& method, const Request& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                          session.Call(address, method, request.SerializeAsString(), kNodeTimeout));
  Response response;
  if (response.ParseFromString(bytes)) return response;
  return Status(Code::kInternal, method + ": the answer cannot be read");
}

// A leader whose majority is lost believes in itself for a moment more.
bool GoesOn(ClientSession& session, const LostRegion& region, const std::set<std::uint64_t>& lost) {
  const std::vector<Result<std::string>> answer =
      AskNodes(session, {region.address}, kNodeTimeout,
               {.is_brief = true, .region = RegionId(region.region)});
  if (!answer.front().ok()) return false;
  const nlohmann::json status = ParseJson<nlohmann::json>(answer.front().value());
  return std::ranges::any_of(status["replicas"], [&](const auto& replica) {
    return replica["region"] == region.region && replica["role"] == "leader" &&
           std::ranges::none_of(replica["members"], [&](const auto& member) {
             return lost.contains(member["store"].template get<std::uint64_t>());
           });
  });
}

Status GoOn(ClientSession& session, const LostRegion& region, const std::set<std::uint64_t>& lost) {
  const posix::PosixClock clock;
  const Instant end = clock.Now() + kPatience;
  while (!GoesOn(session, region, lost)) {
    GoOnAloneRequest request;
    request.set_region_id(region.region);
    const auto begun =
        CallNode<GoOnAloneResponse>(session, region.address, "/rutile.Node/GoOnAlone", request);
    if (clock.Now() > end) {
      const std::string why = begun.ok() ? begun.value().error() : begun.status().ToString();
      return Status(Code::kDeadlineExceeded, "region " + std::to_string(region.region) +
                                                 " does not go on with " + region.node + ": " +
                                                 why);
    }
    std::this_thread::sleep_for(kLookEvery);
  }
  std::printf("region %llu goes on with %s\n", static_cast<unsigned long long>(region.region),
              region.node.c_str());
  std::fflush(stdout);
  return {};
}

// So that the cluster replaces what they had, and sends them away should they come back. It refuses
// for as long as it heard of one a moment ago, or one that it still counts on runs an old program.
Status GiveUp(ClientSession& session, std::vector<std::string> nodes) {
  std::printf("giving up %s\n", Join(nodes).c_str());
  std::fflush(stdout);
  const posix::PosixClock clock;
  const Instant end = clock.Now() + kPatience;
  while (true) {
    std::vector<std::string> left;
    std::string why;
    for (const std::string& node : nodes) {
      SetNodeRequest request;
      request.set_node(node);
      request.set_state(SetNodeRequest::LOST);
      RUTILE_ASSIGN_OR_RETURN(const auto response,
                              session.Ask<SetNodeResponse>("/rutile.Node/SetNode", request));
      if (response.error().empty()) continue;
      left.push_back(node);
      why = response.error();
    }
    if (left.empty()) return {};
    if (clock.Now() > end) {
      return Status(Code::kFailedPrecondition, why).WithContext("node " + left.back());
    }
    nodes = std::move(left);
    std::this_thread::sleep_for(kLookEvery);
  }
}

Status Recover(const RecoverFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  RUTILE_ASSIGN_OR_RETURN(const Cluster cluster, Look(*session, flags));
  RUTILE_RETURN_IF_ERROR(Check(cluster));
  const std::vector<LostRegion> regions = FindLostRegions(cluster.nodes, cluster.lost);
  Print(regions);
  if (!flags.is_meant) {
    std::printf(
        "\n%zu regions cannot go on without %s. Nothing was changed; --yes does it. Then the lost "
        "nodes must never start again with their data\n",
        regions.size(), Join(flags.lost).c_str());
    return {};
  }
  // Placement comes first: without it nobody can be given up.
  for (const LostRegion& region : regions) {
    if (!region.node.empty()) RUTILE_RETURN_IF_ERROR(GoOn(*session, region, cluster.lost));
  }
  RUTILE_RETURN_IF_ERROR(GiveUp(*session, flags.lost));
  std::printf("done; `rutile node list` shows how regions get new replicas\n");
  return {};
}

}  // namespace

void AddRecover(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "recover", "Goes on without nodes that are lost for good, where a majority was on them");
  const auto flags = std::make_shared<RecoverFlags>();
  flags->client.AddTo(*command);
  command->add_option("NODE", flags->lost, "Names of all nodes that are lost")->required();
  command->add_flag("--yes", flags->is_meant,
                    "Do it; without this flag it only says what would be lost");
  command->callback([flags, exit_code] {
    const Status status = Recover(*flags);
    *exit_code = status.ok() ? kExitOk : Fail(status);
  });
}

}  // namespace rutile::cmd
