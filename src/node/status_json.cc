#include "node/status_json.h"

#include <nlohmann/json.hpp>

#include "base/json.h"

namespace rutile::node {
namespace {

using Json = nlohmann::ordered_json;

// Printable ASCII as it is, everything else as \xNN: JSON strings hold text, keys hold bytes.
std::string Escaped(const std::string& bytes) {
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string out;
  for (const char c : bytes) {
    if (c >= 0x20 && c < 0x7F && c != '\\') {
      out.push_back(c);
    } else {
      const auto byte = static_cast<unsigned char>(c);
      out += {'\\', 'x', kDigits[byte >> 4], kDigits[byte & 15]};
    }
  }
  return out;
}

Json PeerJson(const store::Region& region, const raft::PeerStatus& peer, Index last) {
  const store::Peer* where = region.FindPeer(peer.id);
  return {{"peer", peer.id.value()},   {"store", where == nullptr ? 0 : where->store.value()},
          {"state", peer.state},       {"match", peer.match.value()},
          {"next", peer.next.value()}, {"lag", last.value() - peer.match.value()},
          {"active", peer.active},     {"inflight", peer.inflight}};
}

std::string_view RoleName(store::PeerRole role) {
  switch (role) {
    case store::PeerRole::kVoter: return "voter";
    case store::PeerRole::kLearner: return "learner";
    case store::PeerRole::kIncomingVoter: return "incoming";
    case store::PeerRole::kDemotingVoter: return "demoting";
    case store::PeerRole::kLeavingVoter: return "leaving";
  }
  return "";
}

Json HotJson(const StatusParts& parts) {
  Json all = Json::array();
  for (const schedule::HotRange& range : parts.hot) {
    const std::optional<placement::Route> route = parts.placement.regions().FindRoute(range.region);
    if (!route) continue;
    all.push_back({{"region", range.region.value()},
                   {"start_key", Escaped(route->region.start_key)},
                   {"end_key", Escaped(route->region.end_key)},
                   {"reads_per_second", range.reads},
                   {"writes_per_second", range.writes},
                   {"bytes_per_second", range.bytes},
                   {"processors", range.processors}});
    if (!range.key) continue;
    all.back()["key"] = Escaped(*range.key);
    all.back()["key_requests_per_second"] = range.key_requests;
  }
  return all;
}

Json ReplicaJson(const store::ReplicaStatus& replica) {
  const store::Region& region = replica.region;
  Json json = {{"region", region.id.value()},
               {"kind", region.id == store::kPlacementRegion ? "placement" : "keys"},
               {"start_key", Escaped(region.start_key)},
               {"end_key", Escaped(region.end_key)},
               {"conf_version", region.epoch.conf_version},
               {"version", region.epoch.version},
               {"peer", replica.self.value()},
               {"role", raft::ToString(replica.role)},
               {"quiet", replica.quiet},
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
    json["members"].push_back(
        {{"peer", peer.id.value()}, {"store", peer.store.value()}, {"role", RoleName(peer.role)}});
  }
  for (const raft::PeerStatus& peer : replica.peers) {
    json["peers"].push_back(PeerJson(region, peer, replica.last));
  }
  if (replica.impaired_until) json["impaired_until"] = replica.impaired_until->value();
  if (!replica.poisoned.empty()) json["poisoned"] = replica.poisoned;
  if (region.frozen) json["frozen_for"] = region.frozen->target.value();
  return json;
}

bool IsBehindOrWaits(const store::ReplicaStatus& replica) {
  constexpr std::uint64_t kFar = 1000;
  const auto is_far = [&](Index index) { return index.value() + kFar < replica.last.value(); };
  return replica.region.frozen || is_far(replica.applied) ||
         std::ranges::any_of(replica.peers, [&](const raft::PeerStatus& peer) {
           return !peer.active || is_far(peer.match);
         });
}

void AddReplicas(const StatusParts& parts, Json& json) {
  constexpr std::size_t kMaxListedReplicas = 1000;
  const bool lists_all = !parts.scope.is_brief || parts.replicas.size() <= kMaxListedReplicas;
  // Each kind has a limit of its own, so that none hides another.
  std::size_t broken = 0, leaderless = 0, behind = 0;
  std::size_t unlisted = 0, leads = 0, quiet = 0, bytes = 0;
  Json listed = Json::array();
  for (const store::ReplicaStatus& replica : parts.replicas) {
    const RegionId id = replica.region.id;
    if (lists_all || id == parts.scope.region || id == store::kPlacementRegion ||
        ((replica.impaired_until || !replica.poisoned.empty()) && ++broken <= kMaxListedReplicas) ||
        (replica.leader.IsZero() && ++leaderless <= kMaxListedReplicas) ||
        (IsBehindOrWaits(replica) && ++behind <= kMaxListedReplicas)) {
      listed.push_back(ReplicaJson(replica));
      continue;
    }
    ++unlisted;
    if (replica.role == raft::Role::kLeader) ++leads;
    if (replica.quiet) ++quiet;
    bytes += replica.resident_bytes;
  }
  json["replicas"] = std::move(listed);
  if (unlisted == 0) return;
  json["unlisted"] = {
      {"replicas", unlisted}, {"leads", leads}, {"quiet", quiet}, {"log_bytes_in_memory", bytes}};
}

}  // namespace

std::string StatusJson(const StatusParts& parts) {
  Json json = {{"cluster_id", parts.identity.cluster.value()},
               {"store_id", parts.identity.store.value()},
               {"name", parts.identity.name},
               {"api_version", ToString(parts.identity.api)},
               {"uptime_seconds", ToSeconds(parts.uptime)}};
  const std::optional<placement::Member> leader = parts.placement.Leader();
  json["placement_leader"] = leader ? Json(leader->name) : Json(nullptr);
  const std::uint64_t version = parts.placement.View()->cluster_version;
  const bool is_newest = version >= placement::cluster_version::kNewest;
  json["health"] = ParseJson<Json>(parts.health_json);
  json["cluster_version"] = version;
  json["cluster_version_held_by"] =
      is_newest ? "" : parts.placement.store_tracker().AgreedVersion().held_by;
  json["members"] = Json::array();
  for (const placement::StoreStatus& store : parts.placement.Stores()) {
    Json member = {{"store_id", store.info.id.value()},
                   {"name", store.info.name},
                   {"address", store.info.address},
                   {"version", store.info.version}};
    member["status_address"] = store.news.status_address;
    member["clock_off_by_seconds"] =
        store.clock_off_by ? Json(ToSeconds(*store.clock_off_by)) : Json(nullptr);
    member["silent_seconds"] =
        store.silent_for ? Json(ToSeconds(*store.silent_for)) : Json(nullptr);
    json["members"].push_back(std::move(member));
  }
  AddReplicas(parts, json);
  json["hot"] = HotJson(parts);
  json["disk"] = {{"free_bytes", parts.disk.free_bytes()}};
  if (const std::string reason = parts.disk.reason(); !reason.empty()) {
    json["disk"]["refuses_growth"] = reason;
  }
  if (!parts.damage.empty()) json["disk"]["damage"] = parts.damage;
  const kv::GarbageCollector::Totals& garbage = parts.garbage;
  json["garbage"] = {
      {"safe_point", garbage.safe_point.value()}, {"waiting_regions", garbage.waiting},
      {"records_removed", garbage.records},       {"records_looked_at", garbage.looked_at},
      {"records_filtered", parts.filtered},       {"regions_done", garbage.regions},
      {"regions_spared", garbage.spared},         {"regions_given_up", garbage.failures}};
  json["warnings"] = parts.process.warnings;
  json["unsupported_calls"] = Json::array();
  for (const ProcessStatus::UnsupportedCall& call : parts.process.unsupported_calls) {
    json["unsupported_calls"].push_back(
        {{"protocol", call.protocol}, {"call", call.name}, {"count", call.count}});
  }
  json["engine"] = Json::object();
  for (const auto& [name, value] : parts.engine) json["engine"][name] = value;
  return DumpJson(json);
}

}  // namespace rutile::node
