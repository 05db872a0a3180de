#include "node/status_json.h"

#include <nlohmann/json.hpp>

#include "base/hex.h"
#include "base/json.h"

namespace rutile::node {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::size_t kMaxListedReplicas = 1000;

Json PeerJson(const store::Region& region, const raft::PeerStatus& peer, Index last) {
  const store::Peer* region_peer = region.FindPeer(peer.id);
  return {{"peer", peer.id.value()},
          {"store", region_peer == nullptr ? 0 : region_peer->store.value()},
          {"state", peer.state},
          {"match", peer.match.value()},
          {"next", peer.next.value()},
          {"lag", last.value() - peer.match.value()},
          {"active", peer.active},
          {"inflight", peer.inflight}};
}

Json HotJson(const StatusInput& input) {
  Json all = Json::array();
  for (const schedule::HotRange& range : input.hot) {
    const std::optional<placement::Route> route = input.placement.regions().FindRoute(range.region);
    if (!route) continue;
    all.push_back({{"region", range.region.value()},
                   {"start_key", EscapeBytes(route->region.start_key)},
                   {"end_key", EscapeBytes(route->region.end_key)},
                   {"reads_per_second", range.reads},
                   {"writes_per_second", range.writes},
                   {"bytes_per_second", range.bytes},
                   {"processors", range.cpus}});
    if (!range.key) continue;
    all.back()["key"] = EscapeBytes(*range.key);
    all.back()["key_requests_per_second"] = range.key_requests;
  }
  return all;
}

Json ReplicaJson(const store::ReplicaStatus& replica) {
  const store::Region& region = replica.region;
  Json json = {{"region", region.id.value()},
               {"kind", region.id == store::kPlacementRegion ? "placement" : "keys"},
               {"start_key", EscapeBytes(region.start_key)},
               {"end_key", EscapeBytes(region.end_key)},
               {"conf_version", region.epoch.conf_version},
               {"version", region.epoch.version},
               {"peer", replica.self.value()},
               {"role", raft::ToString(replica.role)},
               {"quiet", replica.hibernated},
               {"leader", replica.leader.value()},
               {"term", replica.term.value()},
               {"base", replica.base.value()},
               {"applied", replica.applied.value()},
               {"durable", replica.durable.value()},
               {"committed", replica.committed.value()},
               {"last", replica.last.value()},
               {"terms", Json::array()},
               {"applying", replica.applying.value()},
               {"submitted", replica.submitted.value()},
               {"first_in_memory", replica.first_resident.value()},
               {"log_bytes_in_memory", replica.resident_bytes},
               {"log_segments", replica.log_segments},
               {"waiting_writes", replica.waiting_writes},
               {"waiting_write_bytes", replica.waiting_write_bytes},
               {"waiting_reads", replica.waiting_reads},
               {"members", Json::array()},
               {"peers", Json::array()}};
  for (const raft::TermRun& run : replica.terms) {
    json["terms"].push_back({{"from", run.start.value()}, {"term", run.term.value()}});
  }
  for (const store::Peer& peer : region.peers) {
    json["members"].push_back({{"peer", peer.id.value()},
                               {"store", peer.store.value()},
                               {"role", PeerRoleName(peer.role)}});
  }
  for (const raft::PeerStatus& peer : replica.peers) {
    json["peers"].push_back(PeerJson(region, peer, replica.last));
  }
  if (replica.impaired_until) json["impaired_until"] = replica.impaired_until->index.value();
  if (!replica.poisoned.empty()) json["poisoned"] = replica.poisoned;
  if (region.pending_merge) json["frozen_for"] = region.pending_merge->target.value();
  return json;
}

bool IsImpairedOrPoisoned(const store::ReplicaStatus& replica) {
  return replica.impaired_until || !replica.poisoned.empty();
}

bool IsLaggingOrMerging(const store::ReplicaStatus& replica) {
  constexpr std::uint64_t kMaxLag = 1000;
  const auto is_lagging = [&](Index index) {
    return index.value() + kMaxLag < replica.last.value();
  };
  return replica.region.pending_merge || is_lagging(replica.applied) ||
         std::ranges::any_of(replica.peers, [&](const raft::PeerStatus& peer) {
           return !peer.active || is_lagging(peer.match);
         });
}

void AddReplicas(const StatusInput& input, Json& json) {
  const bool lists_all = input.scope.ListsAll(input.replicas.size() + input.idle.replicas);
  // Each category has its own limit, so that one cannot crowd out another.
  std::size_t broken = 0, leaderless = 0, behind = 0;
  ReplicaTotals unlisted = input.idle;
  Json listed = Json::array();
  for (const store::ReplicaStatus& replica : input.replicas) {
    const RegionId id = replica.region.id;
    if (lists_all || id == input.scope.region || id == store::kPlacementRegion ||
        (IsImpairedOrPoisoned(replica) && ++broken <= kMaxListedReplicas) ||
        (replica.leader.IsZero() && ++leaderless <= kMaxListedReplicas) ||
        (IsLaggingOrMerging(replica) && ++behind <= kMaxListedReplicas)) {
      listed.push_back(ReplicaJson(replica));
      continue;
    }
    unlisted.Add(ReplicaTotals::Of(replica));
  }
  json["replicas"] = std::move(listed);
  if (unlisted.replicas == 0) return;
  json["unlisted"] = {{"replicas", unlisted.replicas},
                      {"leads", unlisted.leaders},
                      {"quiet", unlisted.hibernated},
                      {"log_bytes_in_memory", unlisted.log_bytes}};
}

}  // namespace

bool StatusScope::ListsAll(std::size_t replicas) const {
  return !is_brief || replicas <= kMaxListedReplicas;
}

bool NeedsAttention(const store::ReplicaStatus& replica) {
  return IsImpairedOrPoisoned(replica) || replica.leader.IsZero() || IsLaggingOrMerging(replica);
}

ReplicaTotals ReplicaTotals::Of(const store::ReplicaStatus& replica) {
  return {.replicas = 1,
          .leaders = replica.role == raft::Role::kLeader ? 1U : 0U,
          .hibernated = replica.hibernated ? 1U : 0U,
          .log_bytes = replica.resident_bytes};
}

void ReplicaTotals::Add(const ReplicaTotals& other) {
  replicas += other.replicas;
  leaders += other.leaders;
  hibernated += other.hibernated;
  log_bytes += other.log_bytes;
}

void ReplicaTotals::Subtract(const ReplicaTotals& other) {
  replicas -= other.replicas;
  leaders -= other.leaders;
  hibernated -= other.hibernated;
  log_bytes -= other.log_bytes;
}

std::string_view PeerRoleName(store::PeerRole role) {
  switch (role) {
    case store::PeerRole::kVoter: return "voter";
    case store::PeerRole::kLearner: return "learner";
    case store::PeerRole::kIncomingVoter: return "incoming";
    case store::PeerRole::kDemotingVoter: return "demoting";
    case store::PeerRole::kLeavingVoter: return "leaving";
  }
  return "";
}

std::string StatusJson(const StatusInput& input) {
  Json json = {{"cluster_id", input.identity.cluster.value()},
               {"store_id", input.identity.store.value()},
               {"name", input.identity.name},
               {"api_version", ToString(input.identity.api)},
               {"uptime_seconds", ToSeconds(input.uptime)}};
  const std::optional<placement::Member> leader = input.placement.Leader();
  json["placement_leader"] = leader ? Json(leader->name) : Json(nullptr);
  const std::uint64_t version = input.placement.View()->cluster_version;
  const bool is_newest = version >= placement::cluster_version::kNewest;
  json["health"] = ParseJson<Json>(input.health_json);
  json["cluster_version"] = version;
  const placement::VersionAgreement agreed = input.placement.store_tracker().AgreedVersion();
  json["cluster_version_held_by"] = is_newest ? "" : agreed.held_by;
  if (agreed.is_on_hold) json["cluster_version_is_on_hold"] = true;
  json["members"] = Json::array();
  for (const placement::StoreStatus& store : input.placement.Stores()) {
    Json member = {{"store_id", store.info.id.value()},
                   {"name", store.info.name},
                   {"address", store.info.address},
                   {"version", store.info.version}};
    member["rutile_version"] = store.RutileVersion();
    member["commit"] = store.heartbeat.process_info.commit;
    member["started_ms"] = store.heartbeat.process_info.started_ms;
    member["is_leaving"] = store.state == placement::StoreState::kDecommissioning;
    member["status_address"] = store.heartbeat.status_address;
    member["clock_off_by_seconds"] =
        store.clock_skew ? Json(ToSeconds(*store.clock_skew)) : Json(nullptr);
    member["silent_seconds"] =
        store.heartbeat_age ? Json(ToSeconds(*store.heartbeat_age)) : Json(nullptr);
    json["members"].push_back(std::move(member));
  }
  AddReplicas(input, json);
  json["hot"] = HotJson(input);
  json["disk"] = {{"free_bytes", input.disk.free_bytes()}};
  if (const std::string reason = input.disk.reason(); !reason.empty()) {
    json["disk"]["refuses_growth"] = reason;
  }
  if (!input.damage.empty()) json["disk"]["damage"] = input.damage;
  const kv::GcWorker::Totals& gc = input.gc;
  json["garbage"] = {{"safe_point", gc.safe_point.value()}, {"waiting_regions", gc.waiting},
                     {"records_removed", gc.records},       {"records_looked_at", gc.scanned},
                     {"records_filtered", input.filtered},  {"regions_done", gc.regions},
                     {"regions_spared", gc.skipped},        {"regions_given_up", gc.failures}};
  json["feeds"] = ParseJson<Json>(input.feeds_json);
  json["warnings"] = input.process.warnings;
  json["unsupported_calls"] = Json::array();
  for (const ProcessStatus::UnsupportedCall& call : input.process.unsupported_calls) {
    json["unsupported_calls"].push_back(
        {{"protocol", call.protocol}, {"call", call.name}, {"count", call.count}});
  }
  json["engine"] = Json::object();
  for (const auto& [name, value] : input.engine) json["engine"][name] = value;
  return DumpJson(json);
}

}  // namespace rutile::node
