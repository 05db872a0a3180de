// The views of what the cluster is doing and has done: requests, events, operations, change feeds
// and backups.

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <utility>

#include "api/admin/job_status.h"
#include "base/hex.h"
#include "base/json.h"
#include "base/printable.h"
#include "codec/backup_progress.h"
#include "codec/fences.h"
#include "codec/reserved_keys.h"
#include "console/api/local_parts.h"
#include "console/api/views.h"
#include "node/feeds_json.h"
#include "node/status/listed_fences.h"
#include "node/status/restorable.h"
#include "node/status/status_codec.h"
#include "status_port/backup_metrics.h"

namespace rutile::rpc::console {
namespace {

// Joins the items of all nodes, and keeps those with the highest values of the field `by`.
Json TopItems(const std::map<std::string, Json>& parts, const char* by) {
  Json::array_t items;
  for (const auto& [name, part] : parts) {
    for (const Json& item : part.at("items")) items.emplace_back(item)["node"] = name;
  }
  std::ranges::stable_sort(items, std::greater(),
                           [by](const Json& item) { return item.at(by).get<double>(); });
  items.resize(std::min(items.size(), kMaxListedRequests));
  return items;
}

Json EventListJson(const std::vector<monitoring::EventPtr>& events) {
  Json list = Json::array();
  for (const auto& event : events) list.push_back(ParseJson<Json>(monitoring::EventJson(*event)));
  return list;
}

Json BackupTimesJson(const placement::State& state, std::string_view prefix) {
  Json list = Json::array();
  for (const auto& [location, seconds] : RecordedBackupTimes(state.etcd, prefix)) {
    list.push_back(
        {{"location", location}, {"time_ms", static_cast<std::uint64_t>(seconds) * 1000}});
  }
  return list;
}

// Returns the snapshot times of the backups in progress, which each hold a GC barrier.
std::vector<std::uint64_t> RunningBackups(const placement::State& state, std::uint64_t now_ms) {
  std::vector<std::uint64_t> times;
  for (const auto& [service, point] : state.service_safe_points) {
    if (service.starts_with(codec::kBackupBarrierPrefix) && point.expires_at > now_ms / 1000) {
      times.push_back(mvcc::PhysicalMillis(mvcc::Timestamp(point.safe_point)));
    }
  }
  return times;
}

// Builds the list of running operations. It is used once, on one thread.
class OperationList {
 public:
  explicit OperationList(const placement::Placement& placement) : placement_(placement) {}

  // Adds what a node has reported. Call it before AddMove(), which needs the snapshots.
  void AddReported(const std::string& node, const Json& part) {
    for (const Json& snapshot : part.at("snapshots")) {
      const RegionId region(snapshot.at("region").get<std::uint64_t>());
      const auto to = placement_.FindNode(StoreId(snapshot.at("to").get<std::uint64_t>()));
      const auto sent = snapshot.at("bytes").get<double>();
      // The region's size is an estimate, so only the end of the transfer means completion.
      const auto size = static_cast<double>(placement_.regions().BytesOf(region));
      const Json progress = size > 0 ? Json(std::min(sent / size, 0.99)) : Json();
      snapshot_progress_[region.value()] = progress;
      Add("snapshot", node,
          fmt::format("send a snapshot of region {} from {} to {}", region.value(), node,
                      to ? to->name : "a removed node"),
          fmt::format("{:.1f} MiB sent", sent / kMibBytes), progress)["region"] = region.value();
    }
    if (const auto waiting = part.at("gc_waiting").get<double>(); waiting > 0) {
      Add("gc", node, "collect garbage on " + node, fmt::format("{} regions left", waiting),
          1 - waiting / std::max(waiting, part.at("leaders").get<double>()));
    }
    if (const auto bytes = part.at("import_bytes").get<double>(); bytes > 0) {
      Add("import", node, "import data on " + node,
          fmt::format("{:.1f} MiB wait to be ingested", bytes / kMibBytes));
    }
  }

  // `move` and `node` below are the JSON of a node::ListedMove and a node::ListedNode.
  void AddMove(const Json& move) {
    const auto region = move.at("region").get<std::uint64_t>();
    const Json &from = move.at("from"), &to = move.at("to");
    const char* verb = from.is_null() ? "add" : to.is_null() ? "remove" : "move";
    std::string what = fmt::format("{} a replica of region {}", verb, region);
    if (!from.is_null()) what += " from " + from.get<std::string>();
    if (!to.is_null()) what += " to " + to.get<std::string>();
    Json& added = Add("move", to.is_null() ? from : to, what, move.at("why").get<std::string>(),
                      snapshot_progress_[region]);
    added["region"] = region;
    added["stuck"] = move.at("stuck");
  }

  // `fair_regions` is the number of replicas that a node has in a balanced cluster. It stands in
  // for the total, because nobody records what a node held when its operation began.
  void AddNodeChange(const Json& node, double fair_regions, double fair_leaders) {
    const auto name = node.at("name").get<std::string>();
    const auto regions = node.at("regions").get<double>();
    const auto leaders = node.at("leaders").get<double>();
    const auto part = [](double count, double all) { return count / std::max({count, all, 1.0}); };
    if (node.at("state") == "draining" && leaders > 0) {
      Add("drain", name, "move all leaders off " + name, fmt::format("{} leaders left", leaders),
          1 - part(leaders, fair_leaders));
    } else if (node.at("state") == "leaving") {
      Add("decommission", name, "remove " + name + " from the cluster",
          regions > 0 ? fmt::format("{} replicas left", regions) : node.value("removal_waits", ""),
          1 - part(regions, fair_regions));
    } else if (node.at("state") == "filling") {
      Add("fill", name, "move a share of the data to " + name,
          fmt::format("{} replicas so far", regions), part(regions, fair_regions));
    } else {
      return;
    }
    if (!node.at("stuck").empty()) list_.back()["stuck"] = node.at("stuck").front().at("why");
  }

  void AddBackups(std::uint64_t now_ms) {
    const std::shared_ptr<const placement::State> state = placement_.View();
    const auto seconds_since = [now_ms](double time_ms) {
      return std::max(0.0, static_cast<double>(now_ms) - time_ms) / 1000;
    };
    for (const std::uint64_t time_ms : RunningBackups(*state, now_ms)) {
      Add("backup", nullptr, "take a backup",
          fmt::format("began {:.0f} s ago", seconds_since(static_cast<double>(time_ms))));
    }
    for (const Json& log : BackupTimesJson(*state, codec::kLogCheckpointPrefix)) {
      Add("log_backup", nullptr, "back up the log to " + log.at("location").get<std::string>(),
          fmt::format("{:.0f} s behind", seconds_since(log.at("time_ms").get<double>())));
    }
  }

  const Json& list() const { return list_; }

 private:
  static constexpr double kMibBytes = 1 << 20;

  Json& Add(const char* kind, const Json& node, const std::string& what, const std::string& detail,
            const Json& progress = {}) {
    list_.push_back({{"kind", kind},
                     {"node", node},
                     {"region", nullptr},
                     {"what", what},
                     {"detail", detail},
                     {"progress", progress},
                     {"stuck", ""}});
    return list_.back();
  }

  const placement::Placement& placement_;
  std::map<std::uint64_t, Json> snapshot_progress_;  // The key is the region's id.
  Json list_ = Json::array();
};

Json FencedRangesJson(const codec::Fence& fence) {
  Json ranges = Json::array();
  for (const auto& [is_raw, keys] : fence.ranges) {
    ranges.push_back({{"is_raw", is_raw},
                      {"start", EscapeBytes(keys.lower.substr(0, kMaxShownKeyBytes))},
                      {"end", EscapeBytes(keys.upper.substr(0, kMaxShownKeyBytes))}});
  }
  return ranges;
}

}  // namespace

Result<Json> SlowRequestsView(Gatherer& cluster, const HttpRequest&) {
  const Gathered gathered = cluster.Gather(GatherRequest::SLOW_REQUESTS);
  return Json{{"requests", TopItems(gathered.json(), "time_ms")},
              {"unreachable", gathered.unreachable}};
}

Result<Json> LockWaitsView(Gatherer& cluster, const HttpRequest&) {
  const Gathered gathered = cluster.Gather(GatherRequest::LOCK_WAITS);
  std::map<std::string, Json> parts = gathered.json();
  std::uint64_t total = 0;
  for (const auto& [name, part] : parts) total += part.at("total").get<std::uint64_t>();
  return Json{{"total", total},
              {"waits", TopItems(parts, "seconds")},
              {"unreachable", gathered.unreachable}};
}

Result<Json> TenantsView(Gatherer& cluster, const HttpRequest&) {
  const Gathered gathered = cluster.Gather(GatherRequest::TENANTS);
  std::map<std::pair<std::string, std::string>, Json> by_name;
  for (const auto& [node, part] : gathered.json()) {
    for (const Json& item : part.at("items")) {
      const auto [sum, is_first] = by_name.try_emplace(
          {item.at("kind").get<std::string>(), item.at("name").get<std::string>()}, item);
      if (is_first) continue;
      for (const auto& rate : item.at("per_second").items()) {
        Json& total = sum->second["per_second"];
        total[rate.key()] = total.value(rate.key(), 0.0) + rate.value().get<double>();
      }
    }
  }
  Json::array_t tenants;
  for (auto& [name, tenant] : by_name) tenants.push_back(std::move(tenant));
  std::ranges::stable_sort(tenants, std::greater(), [](const Json& tenant) {
    return tenant.at("per_second").at("units").get<double>();
  });
  tenants.resize(std::min(tenants.size(), kMaxListedRequests));
  return Json{{"tenants", std::move(tenants)}, {"unreachable", gathered.unreachable}};
}

Result<Json> EventsView(Gatherer& cluster, const HttpRequest& request) {
  monitoring::EventFilter filter{.node = request.Param("node").value_or("")};
  RUTILE_ASSIGN_OR_RETURN(filter.since_ms, NumberParam(request, "from", 0));
  RUTILE_ASSIGN_OR_RETURN(filter.until_ms, NumberParam(request, "to", UINT64_MAX));
  RUTILE_ASSIGN_OR_RETURN(filter.region, NumberParam(request, "region", 0));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t limit, NumberParam(request, "limit", 100, 1, 1000));
  const std::string kinds = request.Param("kind").value_or("");
  for (const std::string_view kind : SplitAt(kinds, ',')) {
    if (kind.empty()) continue;
    if (!monitoring::IsEventKind(kind)) {
      return Status(Code::kInvalidArgument, "there are no events of kind " + Printable(kind));
    }
    filter.kinds.emplace_back(kind);
  }
  const std::string before = request.Param("before").value_or("");
  if (!before.empty() && !monitoring::ParseEventId(before)) {
    return Status(Code::kInvalidArgument, "before must be the id of an event");
  }
  std::vector<monitoring::EventPtr> events =
      cluster.sources().events.Find(filter, limit + 1, before);
  const bool has_more = events.size() > limit;
  if (has_more) events.pop_back();
  return Json{{"events", EventListJson(events)}, {"more", has_more}};
}

Result<Json> OperationsView(Gatherer& cluster, const HttpRequest&) {
  const Gathered gathered = cluster.Gather(GatherRequest::OPERATIONS);
  const Json state = cluster.DescribeCluster();
  const double fair_leaders = state.at("regions").get<double>() /
                              std::max(1.0, static_cast<double>(state.at("nodes").size()));
  const double fair_regions = fair_leaders * state.at("replicas").get<double>();
  OperationList operations(cluster.node().placement());
  for (const Json& one : state.at("nodes"))
    operations.AddNodeChange(one, fair_regions, fair_leaders);
  operations.AddBackups(cluster.now_ms());
  for (const auto& [name, part] : gathered.json()) operations.AddReported(name, part);
  for (const Json& move : state.at("moves")) operations.AddMove(move);
  return Json{{"operations", operations.list()},
              {"moves", state.at("moves_under_way")},
              {"unreachable", gathered.unreachable}};
}

Result<Json> FeedsView(Gatherer& cluster, const HttpRequest&) {
  const Gathered gathered = cluster.Gather(GatherRequest::CHANGE_FEEDS);
  Json::array_t nodes;
  Json::array_t consumers;
  std::uint64_t total = 0;
  for (auto& [name, part] : gathered.json()) {
    for (Json& consumer : part.at("consumers")) {
      consumers.emplace_back(std::move(consumer))["node"] = name;
    }
    total += part.at("consumer_count").get<std::uint64_t>();
    part.erase("consumers");
    nodes.emplace_back(std::move(part))["node"] = name;
  }
  std::ranges::stable_sort(consumers, std::greater(), [](const Json& consumer) {
    const Json& lag = consumer.at("lag_seconds");
    return lag.is_null() ? -1.0 : lag.get<double>();
  });
  consumers.resize(std::min(consumers.size(), node::kMaxListedConsumers));
  return Json{{"total", total},
              {"consumers", std::move(consumers)},
              {"nodes", std::move(nodes)},
              {"unreachable", gathered.unreachable}};
}

Result<Json> BackupsView(Gatherer& cluster, const HttpRequest&) {
  constexpr std::size_t kMaxBackupEvents = 50;
  const std::shared_ptr<const placement::State> state = cluster.node().placement().View();
  Json running = Json::array();
  for (const std::uint64_t time_ms : RunningBackups(*state, cluster.now_ms())) {
    running.push_back({{"time_ms", time_ms}});
  }
  Json restorable = Json::array();
  for (const node::RestorableBackups& period : node::ListRestorable(state->etcd)) {
    restorable.push_back({{"location", period.location},
                          {"from_ms", period.from_seconds * 1000},
                          {"to_ms", period.to_seconds * 1000},
                          {"has_gap", period.has_gap}});
  }
  const auto list = [](const auto& items) {
    Json all = Json::array();
    for (const auto& item : items) all.push_back(ParseJson<Json>(ToJson(item)));
    return all;
  };
  // Both lists of fences are in the order of the stored table.
  const std::string encoded_fences(state->etcd.Get(codec::kFencesKey).value_or(""));
  Json fences = list(node::ListFences(encoded_fences));
  const codec::FenceTable table = codec::DecodeFences(encoded_fences).value_or(codec::FenceTable());
  for (std::size_t i = 0; i < table.fences.size(); ++i)
    fences[i]["ranges"] = FencedRangesJson(table.fences[i]);
  return Json{{"now_ms", cluster.now_ms()},
              {"restorable", std::move(restorable)},
              {"jobs", list(DescribeJobs(state->etcd, cluster.now_ms()))},
              {"fences", std::move(fences)},
              {"backups", BackupTimesJson(*state, codec::kLastBackupPrefix)},
              {"log_backups", BackupTimesJson(*state, codec::kLogCheckpointPrefix)},
              {"running", std::move(running)},
              {"events", EventListJson(cluster.sources().events.Find({.kinds = {"backup"}},
                                                                     kMaxBackupEvents))}};
}

}  // namespace rutile::rpc::console
