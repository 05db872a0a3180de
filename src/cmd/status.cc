#include <CLI/CLI.hpp>
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdio>
#include <ctime>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/json.h"
#include "client/placement_calls.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "cmd/hot_table.h"
#include "cmd/node_status.h"
#include "cmd/region_key.h"
#include "cmd/replica_table.h"
#include "mvcc/types.h"
#include "proto/pdpb.pb.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

constexpr Duration kNodeTimeout = Seconds(2);

struct NodeAnswer {
  std::string name = {};
  std::string address = {};
  std::string text = {};   // Its status.
  Json status = {};        // The same; null: it did not answer.
  std::string error = {};  // Why.
};

Result<std::vector<NodeAnswer>> AskAll(ClientSession& session, const ClientFlags& flags,
                                       node::StatusScope scope) {
  const Duration timeout = std::min(kNodeTimeout, Milliseconds(flags.timeout_ms));
  RUTILE_ASSIGN_OR_RETURN(std::vector<MemberAnswer> members,
                          AskMembers(session, flags, timeout, scope));
  std::vector<NodeAnswer> nodes;
  for (MemberAnswer& member : members) {
    NodeAnswer& node = nodes.emplace_back();
    node.name = std::move(member.name);
    node.address = std::move(member.address);
    if (member.status.ok()) {
      node.text = std::move(member.status).value();
      node.status = ParseJson<Json>(node.text);
    } else {
      node.error = member.status.status().message();
    }
  }
  return nodes;
}

// The nodes whose wall clocks are off, as the first node says that was asked: all compare the same.
void AddClockComplaints(const Json& status, std::vector<std::string>* complaints) {
  for (const Json& member : status["members"]) {
    // Absent in answers of earlier versions.
    const Json off_by = member.value("clock_off_by_seconds", Json());
    if (!off_by.is_number()) continue;
    const auto seconds = off_by.get<double>();
    char amount[32] = {};
    std::snprintf(amount, sizeof amount, "%.1f s", std::abs(seconds));
    complaints->push_back("the clock of node " + member["name"].get<std::string>() + " is " +
                          amount + (seconds > 0 ? " ahead of" : " behind") +
                          " the others': set it right, by NTP for example");
  }
}

// A node with many replicas does not list those that are well. So one of its own may lead a region
// that only others list.
std::set<std::uint64_t> RegionsWithoutLeader(const std::vector<NodeAnswer>& nodes) {
  std::set<std::uint64_t> brief_stores, led;
  std::map<std::uint64_t, std::map<std::uint64_t, const Json*>> listed;  // By region and store.
  for (const NodeAnswer& node : nodes) {
    if (node.status.is_null()) continue;
    const auto store = node.status["store_id"].get<std::uint64_t>();
    if (node.status.contains("unlisted")) brief_stores.insert(store);
    for (const Json& replica : node.status["replicas"]) {
      const auto region = replica["region"].get<std::uint64_t>();
      listed[region][store] = &replica;
      if (replica["role"] == "leader") led.insert(region);
    }
  }
  std::set<std::uint64_t> leaderless;
  for (const auto& [region, by_store] : listed) {
    bool may_be_led = led.contains(region);
    for (const Json& member : by_store.begin()->second->value("members", Json::array())) {
      const auto store = member["store"].get<std::uint64_t>();
      may_be_led = may_be_led || (brief_stores.contains(store) && !by_store.contains(store));
    }
    if (!may_be_led) leaderless.insert(region);
  }
  return leaderless;
}

// What is wrong, each with what to do; empty when all is well.
std::vector<std::string> Complaints(const std::vector<NodeAnswer>& nodes) {
  std::vector<std::string> complaints;
  for (const NodeAnswer& node : nodes) {
    if (node.status.is_null()) {
      complaints.push_back("node " + node.name + " at " + node.address + " does not answer (" +
                           node.error + "): start it, or look at its log");
      continue;
    }
    // Absent in answers of earlier versions.
    if (const Json disk = node.status.value("disk", Json::object());
        disk.contains("refuses_growth")) {
      complaints.push_back("node " + node.name + " refuses writes that need space (" +
                           disk["refuses_growth"].get<std::string>() +
                           "): give its disk more space, or delete data");
    }
    for (const Json& what :
         node.status.value("disk", Json::object()).value("damage", Json::array())) {
      complaints.push_back("the disk of node " + node.name + " has damaged data (" +
                           what.get<std::string>() +
                           "): check the disk. If other nodes have replicas of the region, and can "
                           "do without this one for a while, it gets the data from them by itself");
    }
    for (const Json& replica : node.status["replicas"]) {
      if (replica.contains("poisoned")) {
        complaints.push_back("the replica of region " + replica["region"].dump() + " on node " +
                             node.name +
                             " has found an error in its own state and stands still: "
                             "its log names it");
      }
      if (replica.contains("impaired_until")) {
        complaints.push_back("the disk of node " + node.name + " has lost entries of region " +
                             replica["region"].dump() +
                             ": its replica does not vote until the others have brought them "
                             "back; check the disk");
      }
    }
  }
  const auto answered = std::find_if(nodes.begin(), nodes.end(),
                                     [](const NodeAnswer& node) { return !node.status.is_null(); });
  if (answered != nodes.end()) AddClockComplaints(answered->status, &complaints);
  for (const std::uint64_t region : RegionsWithoutLeader(nodes)) {
    complaints.push_back("region " + std::to_string(region) +
                         " has no leader: a majority of its replicas must be running and able to "
                         "talk to each other");
  }
  return complaints;
}

// Returns what deserves attention but does not make the cluster unhealthy. Nodes of earlier
// versions report none of it.
std::vector<std::string> StatusWarnings(const std::vector<NodeAnswer>& nodes) {
  std::vector<std::string> warnings;
  std::map<std::string, std::uint64_t> unsupported;
  for (const NodeAnswer& node : nodes) {
    if (node.status.is_null()) continue;
    for (const Json& warning : node.status.value("warnings", Json::array())) {
      warnings.push_back("node " + node.name + ": " + warning.get<std::string>());
    }
    for (const Json& call : node.status.value("unsupported_calls", Json::array())) {
      unsupported[call["call"].get<std::string>()] += call["count"].get<std::uint64_t>();
    }
  }
  for (const auto& [call, count] : unsupported) {
    warnings.push_back("unsupported call " + call + " was refused " +
                       (count == 1 ? "once" : std::to_string(count) + " times"));
  }
  return warnings;
}

void PrintNodes(const std::vector<NodeAnswer>& nodes) {
  for (const NodeAnswer& node : nodes) {
    if (node.status.is_null()) {
      std::printf("%-8s %-21s down\n", node.name.c_str(), node.address.c_str());
      continue;
    }
    std::printf("%-8s %-21s up %.0f s, store %s, cluster %s\n", node.name.c_str(),
                node.address.c_str(), node.status["uptime_seconds"].get<double>(),
                node.status["store_id"].dump().c_str(), node.status["cluster_id"].dump().c_str());
  }
}

// Nothing where every node knows all that there is, which is so but for the time of an upgrade.
void PrintClusterVersion(const std::vector<NodeAnswer>& nodes) {
  for (const NodeAnswer& node : nodes) {
    if (node.status.is_null()) continue;
    // Absent in answers of earlier versions.
    const std::string held_by = node.status.value("cluster_version_held_by", "");
    if (held_by.empty()) continue;
    std::printf("cluster version %s, held by node %s\n",
                node.status["cluster_version"].dump().c_str(), held_by.c_str());
    return;
  }
}

// The moment at which it was given out, by the clock of placement.
std::string ToUtc(mvcc::Timestamp timestamp) {
  const auto seconds = static_cast<std::time_t>(mvcc::PhysicalMillis(timestamp) / 1000);
  std::tm utc = {};
  ::gmtime_r(&seconds, &utc);
  char text[32] = {};
  std::strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", &utc);
  return text;
}

// How far versions that nobody sees any more are removed, on all nodes together.
void PrintGarbage(const std::vector<NodeAnswer>& nodes) {
  mvcc::Timestamp safe_point;
  std::uint64_t removed = 0, waiting = 0;
  for (const NodeAnswer& node : nodes) {
    if (node.status.is_null()) continue;
    // Absent in answers of earlier versions.
    const Json garbage = node.status.value("garbage", Json::object());
    safe_point = std::max(safe_point, mvcc::Timestamp(garbage.value("safe_point", 0UL)));
    removed += garbage.value("records_removed", 0UL);
    waiting += garbage.value("waiting_regions", 0UL);
  }
  if (safe_point.IsZero()) {
    std::printf("\ngarbage of transactions: none is removed yet\n");
    return;
  }
  std::printf(
      "\ngarbage of transactions: up to %s; %llu records removed since the nodes started, "
      "%llu regions to go\n",
      ToUtc(safe_point).c_str(), static_cast<unsigned long long>(removed),
      static_cast<unsigned long long>(waiting));
}

struct StatusFlags {
  ClientFlags client = {};
  bool as_json = false;
  bool hot = false;
  ReplicaChoice choice = {};
  RegionKey key = {};
};

// The region that a key is in, if the flags name one.
Status FindRegion(ClientSession& session, StatusFlags* flags) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> place, flags->key.PlaceIn(session));
  if (!place) return {};
  pdpb::GetRegionRequest request;
  request.set_region_key(*place);
  RUTILE_ASSIGN_OR_RETURN(const auto response, session.Ask<pdpb::GetRegionResponse>(
                                                   "/pdpb.PD/GetRegion", std::move(request)));
  if (!response.has_region()) return Status(Code::kUnavailable, "placement knows no region there");
  flags->choice.region = response.region().id();
  return {};
}

int RunStatus(StatusFlags flags) {
  const auto session = ClientSession::Open(flags.client);
  if (!session.ok()) return Fail(session.status());
  if (Status status = FindRegion(*session.value(), &flags); !status.ok()) return Fail(status);
  const node::StatusScope scope{.is_brief = !flags.as_json && !flags.choice.all,
                                .region = RegionId(flags.choice.region.value_or(0))};
  const Result<std::vector<NodeAnswer>> nodes = AskAll(*session.value(), flags.client, scope);
  if (!nodes.ok()) {
    const int failed = Fail(nodes.status());
    return client::IsDenial(nodes.status()) ? failed : kExitUnreachable;
  }
  const std::vector<std::string> complaints = Complaints(nodes.value());
  const std::vector<std::string> warnings = StatusWarnings(nodes.value());
  if (flags.as_json) {
    Json out = {
        {"healthy", complaints.empty()}, {"complaints", complaints}, {"warnings", warnings}};
    out["nodes"] = Json::array();
    for (const NodeAnswer& node : nodes.value()) {
      Json entry = {{"name", node.name}, {"address", node.address}, {"status", node.status}};
      if (!node.error.empty()) entry["error"] = node.error;
      out["nodes"].push_back(std::move(entry));
    }
    std::printf("%s\n", DumpJson(out, 2).c_str());
  } else {
    PrintNodes(nodes.value());
    PrintClusterVersion(nodes.value());
    std::vector<ShownNode> shown;
    for (const NodeAnswer& node : nodes.value()) {
      if (!node.status.is_null()) shown.push_back({.name = node.name, .status = node.text});
    }
    if (flags.hot) {
      PrintHotRanges(shown);
    } else if (!PrintReplicas(shown, flags.choice)) {
      Fail(Status(Code::kNotFound, "region " + std::to_string(*flags.choice.region) +
                                       ": no node that answers has a replica of it"));
      return kExitUnreachable;
    }
    PrintGarbage(nodes.value());
    if (!warnings.empty()) std::printf("\nwarnings:\n");
    for (const std::string& warning : warnings) std::printf("- %s\n", warning.c_str());
    std::printf("\n%s\n", complaints.empty() ? "healthy" : "not healthy:");
    for (const std::string& complaint : complaints) std::printf("- %s\n", complaint.c_str());
  }
  return complaints.empty() ? kExitOk : kExitUnhealthy;
}

}  // namespace

void AddStatus(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "status", "Members, leaders, regions and how far each replica is; exit code 4 if unhealthy");
  auto flags = std::make_shared<StatusFlags>();
  flags->client.AddTo(*command);
  command->add_flag("--all", flags->choice.all, "List every region, however many there are");
  CLI::Option* region = command->add_option("--region", flags->choice.region, "List only this one");
  flags->key.AddTo(*command, "--key", "List only the region that has this key");
  flags->client.AddKeyspaceTo(*command);
  command->add_flag("--json", flags->as_json, "As JSON, with every region")
      ->excludes(region)
      ->excludes(command->get_option("--key"));
  command
      ->add_flag("--hot", flags->hot, "List the busiest ranges and keys instead, with their rates")
      ->excludes(region)
      ->excludes("--key")
      ->excludes("--all")
      ->excludes("--json");
  command->callback([flags, exit_code] { *exit_code = RunStatus(*flags); });
}

}  // namespace rutile::cmd
