// The views that show the nodes' histories over time.

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/printable.h"
#include "console/api/local_parts.h"
#include "console/api/views.h"
#include "monitoring/history/heat_map.h"

namespace rutile::rpc::console {
namespace {

using monitoring::kAllSeries;
using monitoring::TimeGrid;

Result<TimeGrid> GridParam(const HttpRequest& request, std::uint64_t now_ms,
                           std::uint64_t default_steps, std::uint64_t max_steps) {
  constexpr std::uint64_t kHourMs = 3'600'000, kMaxMs = std::uint64_t{1} << 48;
  // The interval in progress has no sample yet.
  const std::uint64_t last_ms = now_ms - now_ms % monitoring::History::kFineMs;
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t to, NumberParam(request, "to", last_ms, 1, kMaxMs));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t range, NumberParam(request, "range", kHourMs, 1));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t from,
                          NumberParam(request, "from", to - std::min(to, range)));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t steps,
                          NumberParam(request, "points", default_steps, 1, max_steps));
  if (from >= to) return Status(Code::kInvalidArgument, "from must be earlier than to");
  return TimeGrid::Covering(from, to, steps, now_ms);
}

Gathered GatherGrid(Gatherer& cluster, GatherRequest::Part part, const TimeGrid& grid) {
  GatherRequest request;
  request.set_part(part);
  request.set_from_ms(grid.from_ms);
  request.set_step_ms(grid.step_ms);
  request.set_steps(static_cast<std::uint32_t>(grid.steps));
  return cluster.Gather(request);
}

Json GridJson(const TimeGrid& grid, const Gathered& gathered) {
  return {{"from_ms", grid.from_ms},
          {"to_ms", grid.to_ms()},
          {"step_ms", grid.step_ms},
          {"unreachable", gathered.unreachable}};
}

// Rounds to six decimals, which is finer than any measurement and keeps responses short.
Json ValueJson(std::optional<double> value) {
  return value ? Json(std::round(*value * 1e6) / 1e6) : Json();
}

Result<std::vector<monitoring::SeriesInfo>> SeriesParam(const HttpRequest& request) {
  const std::string names = request.Param("series").value_or("");
  std::vector<monitoring::SeriesInfo> chosen(kAllSeries.begin(), kAllSeries.end());
  if (names.empty()) return chosen;
  const std::vector<std::string_view> wanted = SplitAt(names, ',');
  for (const std::string_view name : wanted) {
    if (std::ranges::count(kAllSeries, name, &monitoring::SeriesInfo::name) == 0) {
      return Status(Code::kInvalidArgument, "there is no series named " + Printable(name));
    }
  }
  std::erase_if(chosen, [&](const auto& one) { return std::ranges::count(wanted, one.name) == 0; });
  return chosen;
}

// Returns the start keys of all regions, in order.
std::vector<std::string> RegionStarts(node::Node& node) {
  std::vector<std::string> starts;
  for (placement::Route& route : AllRoutes(node)) {
    starts.push_back(std::move(route.region.start_key));
  }
  return starts;
}

// `by_node` has each node's summed rates of its hot keys.
Json HotKeysJson(node::Node& node, const monitoring::HeatMap& map,
                 std::map<std::string, monitoring::KeyRates> by_node) {
  std::vector<std::pair<std::string, double>> keys(map.hot_keys.begin(), map.hot_keys.end());
  std::ranges::stable_sort(keys, {}, [](const auto& one) { return -one.second; });
  Json list = Json::array();
  for (const auto& hot : keys) {
    const auto server =
        std::ranges::max_element(by_node, {}, [&](auto& one) { return one.second[hot.first]; });
    list.push_back({{"key", KeyJson(hot.first)},
                    {"region", RegionOfKey(node, hot.first)},
                    {"node", server->first},
                    {"per_second", ValueJson(hot.second)},
                    {"share", ValueJson(hot.second / map.mean_rate)}});
  }
  return list;
}

}  // namespace

Result<Json> HistoryView(Gatherer& cluster, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const TimeGrid grid,
                          GridParam(request, cluster.now_ms(), 300, kMaxSteps));
  RUTILE_ASSIGN_OR_RETURN(const auto chosen, SeriesParam(request));
  const Gathered gathered = GatherGrid(cluster, GatherRequest::SERIES, grid);
  const auto nodes = gathered.samples();
  Json json = GridJson(grid, gathered);
  for (const monitoring::SeriesInfo& series : chosen) {
    Json by_node = Json::object();
    for (const auto& [name, samples] : nodes) {
      Json::array_t values(grid.steps);
      for (const monitoring::Sample& sample : samples) {
        if (!grid.Contains(sample.time_ms)) continue;
        values[grid.StepOf(sample.time_ms)] = ValueJson(sample[series.id]);
      }
      by_node[name] = std::move(values);
    }
    json["series"][std::string(series.name)] = {
        {"title", series.title}, {"unit", series.unit}, {"nodes", std::move(by_node)}};
  }
  return json;
}

Result<Json> HeatMapView(Gatherer& cluster, const HttpRequest& request) {
  const std::string kind = request.Param("kind").value_or("writes");
  if (kind != "reads" && kind != "writes") {
    return Status(Code::kInvalidArgument, "kind must be reads or writes");
  }
  const bool is_write = kind == "writes";
  RUTILE_ASSIGN_OR_RETURN(const TimeGrid grid,
                          GridParam(request, cluster.now_ms(), 60, kMaxHeatMapSteps));
  const Gathered gathered =
      GatherGrid(cluster, is_write ? GatherRequest::WRITE_KEYS : GatherRequest::READ_KEYS, grid);
  std::vector<std::optional<monitoring::KeyLoad>> columns(grid.steps);
  std::map<std::string, monitoring::KeyRates> hot_by_node;
  for (const auto& [name, samples] : gathered.samples()) {
    for (const monitoring::Sample& sample : samples) {
      if (!grid.Contains(sample.time_ms)) continue;
      const monitoring::KeyLoad& load = is_write ? sample.writes : sample.reads;
      std::optional<monitoring::KeyLoad>& column = columns[grid.StepOf(sample.time_ms)];
      if (!column) column.emplace();
      column->Add(load);
      for (const auto& [key, rate] : load.hot) hot_by_node[name][key] += rate;
    }
  }
  const auto map = monitoring::HeatMap::Build(columns, RegionStarts(cluster.node()));

  Json json = GridJson(grid, gathered);
  json["kind"] = kind;
  for (const monitoring::HeatMap::Row& row : map.rows) {
    Json values = Json::array();
    for (const std::optional<double>& value : row.values) values.push_back(ValueJson(value));
    json["rows"].push_back({{"start", KeyJson(row.start)},
                            {"is_key", row.is_key},
                            {"region", RegionOfKey(cluster.node(), row.start)},
                            {"values", std::move(values)}});
  }
  json["hot_keys"] = HotKeysJson(cluster.node(), map, std::move(hot_by_node));
  return json;
}

}  // namespace rutile::rpc::console
