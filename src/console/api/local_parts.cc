#include "console/api/local_parts.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/json.h"
#include "base/version.h"
#include "codec/memcomparable.h"
#include "console/api/keys.h"
#include "env/posix/cpu_limit.h"
#include "env/posix/memory_limit.h"
#include "feed/feeds.h"
#include "node/admission_control.h"
#include "node/feeds_json.h"
#include "store/snapshot/snapshot_manager.h"
#include "store/store.h"

namespace rutile::rpc::console {
namespace {

using monitoring::History;

GatherResponse SerializedPart(std::string json) {
  GatherResponse response;
  response.set_json(std::move(json));
  return response;
}

GatherResponse JsonPart(const Json& json) { return SerializedPart(DumpJson(json)); }

GatherResponse SamplesPart(const std::vector<monitoring::Sample>& samples) {
  GatherResponse response;
  for (const monitoring::Sample& sample : samples) response.add_samples(EncodeSample(sample));
  return response;
}

// Returns the samples of the last three completed intervals.
std::vector<monitoring::Sample> RecentSamples(const Sources& sources) {
  const std::uint64_t now_ms = sources.node.store().clock().WallMillis();
  return sources.history.ReadFine(now_ms - 4 * History::kFineMs, now_ms);
}

Result<GatherResponse> HistoryPart(const Sources& sources, const GatherRequest& request,
                                   History::Part part) {
  constexpr std::uint64_t kMaxMillis = std::uint64_t{1} << 50;
  const std::size_t max_steps = part == History::Part::kValues ? kMaxSteps : kMaxHeatMapSteps;
  if (request.step_ms() == 0 || request.step_ms() > kMaxMillis || request.from_ms() > kMaxMillis ||
      request.steps() > max_steps + 1) {
    return Status(Code::kInvalidArgument, "the time range of the history is invalid");
  }
  return SamplesPart(sources.history.Read(
      {.from_ms = request.from_ms(), .step_ms = request.step_ms(), .steps = request.steps()},
      part));
}

Json ProcessPart(const Sources& sources) {
  // Reading the limits takes file I/O, and the node sizes itself only once as well.
  static const std::size_t cpus = posix::CpuLimit();
  static const std::uint64_t memory_limit = posix::MemoryLimit();
  Json json = {{"version", kVersion},
               {"commit", ""},
               {"uptime_seconds", 0},
               {"cpus", cpus},
               {"cpu", nullptr},
               {"memory_bytes", nullptr},
               {"memory_limit_bytes", memory_limit}};
  const auto now_ms = static_cast<double>(sources.node.store().clock().WallMillis());
  for (const placement::StoreStatus& store : sources.node.placement().Stores()) {
    const placement::ProcessInfo& process = store.heartbeat.process_info;
    if (store.info.id != sources.node.identity().store || process.started_ms == 0) continue;
    json["commit"] = process.commit;
    json["uptime_seconds"] = std::max(0.0, now_ms - static_cast<double>(process.started_ms)) / 1000;
  }
  for (const monitoring::Sample& sample : RecentSamples(sources)) {
    if (const auto& cpu = sample[monitoring::Series::kCpu]) {
      json["cpu"] = *cpu * static_cast<float>(cpus);
    }
    if (const auto& bytes = sample[monitoring::Series::kMemory]) json["memory_bytes"] = *bytes;
  }
  return json;
}

Json ReplicaPart(const store::ReplicaStatus& replica) {
  std::string problem = replica.poisoned;
  if (problem.empty() && replica.impaired_until) problem = "its disk has lost log entries";
  if (problem.empty() && replica.installs_snapshot) problem = "it is installing a snapshot";
  return {{"peer", replica.self.value()},
          {"role", raft::ToString(replica.role)},
          {"term", replica.term.value()},
          {"applied", replica.applied.value()},
          {"committed", replica.committed.value()},
          {"durable", replica.durable.value()},
          {"last", replica.last.value()},
          {"hibernated", replica.hibernated},
          {"waiting_writes", replica.waiting_writes},
          {"waiting_reads", replica.waiting_reads},
          {"problem", problem}};
}

Json SlowRequestsPart(const SlowRequests& slow_requests) {
  Json list = Json::array();
  for (const SlowRequest& request : slow_requests.Recent()) {
    Json stages = Json::array();
    for (const auto& [name, time] : request.stages) {
      stages.push_back({{"name", name}, {"seconds", ToSeconds(time)}});
    }
    list.push_back({{"time_ms", request.wall_ms},
                    {"call", request.call},
                    {"region", request.region.IsZero() ? Json() : Json(request.region.value())},
                    {"seconds", ToSeconds(request.total)},
                    {"stages", std::move(stages)}});
  }
  return {{"items", std::move(list)}};
}

Json LockWaitsPart(const kv::PessimisticLocks& locks) {
  // They are in order of arrival, so the longest come first.
  const std::vector<kv::PessimisticLocks::WaitInfo> waits = locks.Waits();
  Json list = Json::array();
  for (const auto& [wait, waited] : waits) {
    if (list.size() == kMaxListedRequests) break;
    list.push_back({{"key", KeyJson(codec::EncodeMemcomparable(wait.key))},
                    {"waiter", std::to_string(wait.waiter.value())},
                    {"holder", std::to_string(wait.holder.value())},
                    {"holder_started_ms", mvcc::PhysicalMillis(wait.holder)},
                    {"seconds", ToSeconds(waited)}});
  }
  return {{"items", std::move(list)}, {"total", waits.size()}};
}

Json TenantsPart(node::Node& node) {
  std::vector<admission::Tenants::Recent> tenants = node.admission().tenants().ListRecent();
  std::ranges::stable_sort(tenants, std::greater(),
                           [](const auto& one) { return one.usage.units(); });
  tenants.resize(std::min(tenants.size(), kMaxListedRequests));
  const std::shared_ptr<const placement::State> state = node.placement().View();
  Json list = Json::array();
  for (const auto& [tenant, usage, interval] : tenants) {
    const double seconds = ToSeconds(std::max(interval, Seconds(1)));
    const auto rate = [seconds](auto total) { return static_cast<double>(total) / seconds; };
    Json rates = {{"units", rate(usage.units())},
                  {"requests", rate(usage.requests)},
                  {"read_bytes", rate(usage.read_bytes)},
                  {"written_bytes", rate(usage.written_bytes)}};
    for (const admission::Throttle why : admission::kAllThrottles) {
      const auto index = static_cast<std::size_t>(why);
      rates[fmt::format("delayed_by_{}", ToString(why))] = rate(usage.delayed[index]);
      rates[fmt::format("rejected_by_{}", ToString(why))] = rate(usage.rejected[index]);
    }
    const std::optional<admission::Level> level = tenant->level();
    list.push_back({{"kind", ToString(tenant->name().kind)},
                    {"name", node::DisplayNameOf(tenant->name(), *state)},
                    {"rate", tenant->rate() == 0 ? Json() : Json(tenant->rate())},
                    {"priority", level ? Json(ToString(*level)) : Json()},
                    {"per_second", std::move(rates)}});
  }
  return {{"items", std::move(list)}};
}

Json OperationsPart(node::Node& node) {
  Json snapshots = Json::array();
  for (const store::SnapshotProgress& snapshot : node.store().snapshots().Sending()) {
    if (snapshots.size() == kMaxListedRequests) break;
    snapshots.push_back({{"region", snapshot.region.value()},
                         {"to", snapshot.to.value()},
                         {"bytes", snapshot.bytes}});
  }
  return {{"snapshots", std::move(snapshots)},
          {"gc_waiting", node.gc().totals().waiting},
          {"leaders", node.store().CountLeaders()},
          {"import_bytes", node.imports().waiting_bytes() + node.imports().waiting_sst_bytes()}};
}

Json SettingsPart(const Sources& sources) {
  Json list = Json::array();
  for (const SettingValue& setting : sources.settings()) {
    list.push_back({{"name", setting.name},
                    {"value", setting.value},
                    {"origin", setting.origin},
                    {"description", setting.description}});
  }
  return list;
}

}  // namespace

void CollectLocalPart(const Sources& sources, const GatherRequest& request, PartDone done) {
  node::Node& node = sources.node;
  switch (request.part()) {
    case GatherRequest::PROCESS: return done(JsonPart(ProcessPart(sources)));
    case GatherRequest::RECENT: return done(SamplesPart(RecentSamples(sources)));
    case GatherRequest::SERIES: return done(HistoryPart(sources, request, History::Part::kValues));
    case GatherRequest::READ_KEYS:
      return done(HistoryPart(sources, request, History::Part::kReads));
    case GatherRequest::WRITE_KEYS:
      return done(HistoryPart(sources, request, History::Part::kWrites));
    case GatherRequest::SLOW_REQUESTS:
      return done(JsonPart(SlowRequestsPart(sources.slow_requests)));
    case GatherRequest::LOCK_WAITS: return done(JsonPart(LockWaitsPart(node.txn().locks())));
    case GatherRequest::TENANTS: return done(JsonPart(TenantsPart(node)));
    case GatherRequest::OPERATIONS: return done(JsonPart(OperationsPart(node)));
    case GatherRequest::SETTINGS: return done(JsonPart(SettingsPart(sources)));
    case GatherRequest::CHANGE_FEEDS:
      return done(SerializedPart(node::FeedsJson(node.feeds().GetStatistics())));
    case GatherRequest::STATUS:
      return node.CollectStatus(
          [done = std::move(done)](std::string json) mutable {
            done(SerializedPart(std::move(json)));
          },
          {.is_brief = true});
    case GatherRequest::REPLICA:
      return node.store().CollectStatus(
          RegionId(request.region()),
          [done = std::move(done)](const std::optional<store::ReplicaStatus>& replica) mutable {
            done(JsonPart(replica ? ReplicaPart(*replica) : Json()));
          });
    default:
      return done(Status(Code::kUnimplemented,
                         fmt::format("this release does not have part {} of the console",
                                     static_cast<int>(request.part()))));
  }
}

}  // namespace rutile::rpc::console
