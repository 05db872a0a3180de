#include "api/pd_http/pd_region_json.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "base/hex.h"
#include "base/json.h"
#include "placement/cluster/store_heartbeat.h"
#include "schedule/load/traffic_history.h"

namespace rutile::rpc {
namespace {

using Json = nlohmann::ordered_json;

// Returns the reads that the replica on `store` has served, and the region's writes, which every
// replica applies.
store::Traffic ReplicaTraffic(const RegionStatistics& region, StoreId store) {
  const auto own = region.traffic.find(store);
  return {.read = own == region.traffic.end() ? store::Flow() : own->second.read,
          .written = TotalTraffic(region).written};
}

Json PeerJson(const store::Peer& peer) {
  const bool is_learner = peer.role == store::PeerRole::kLearner;
  Json json = {{"id", peer.id.value()},
               {"store_id", peer.store.value()},
               {"role_name", is_learner ? "Learner" : "Voter"}};
  if (is_learner) json["is_learner"] = true;
  return json;
}

Json RegionJson(const RegionStatistics& statistics) {
  const auto& leader = statistics.route.leader;
  const store::Region& region = statistics.route.region;
  Json json = {
      {"id", region.id.value()},
      {"start_key", PdKey(region.start_key)},
      {"end_key", PdKey(region.end_key)},
      {"epoch", {{"conf_ver", region.epoch.conf_version}, {"version", region.epoch.version}}},
      {"peers", Json::array()}};
  for (const store::Peer& peer : region.peers) json["peers"].push_back(PeerJson(peer));
  json["leader"] = leader ? PeerJson(*leader) : Json::object();
  for (const store::Peer& peer : region.peers) {
    const auto down = statistics.down_for.find(peer.store);
    if (down == statistics.down_for.end()) continue;
    json["down_peers"].push_back(
        {{"peer", PeerJson(peer)}, {"down_seconds", down->second / Seconds(1)}});
  }
  for (const store::Peer& peer : statistics.pending_peers) {
    json["pending_peers"].push_back(PeerJson(peer));
  }
  const store::Traffic traffic = TotalTraffic(statistics);
  json["written_bytes"] = traffic.written.bytes;
  json["read_bytes"] = traffic.read.bytes;
  json["written_keys"] = traffic.written.keys;
  json["read_keys"] = traffic.read.keys;
  json["approximate_size"] = PdMib(statistics.bytes);
  json["approximate_kv_size"] = PdMib(statistics.bytes);
  json["cpu_usage"] = statistics.load * 100 / placement::kRequestsPerCpu;
  json["approximate_keys"] = statistics.keys.value_or(0);
  return json;
}

// The sums over some regions, or over their replicas on one store.
struct RegionSums {
  void Add(const RegionStatistics& region, const store::Traffic& more) {
    ++count;
    bytes += region.bytes;
    keys += region.keys.value_or(0);
    traffic += more;
  }

  std::uint64_t count = 0;
  std::uint64_t bytes = 0;
  std::uint64_t keys = 0;
  store::Traffic traffic = {};
};

void SetStoreRates(const std::string& prefix, const std::string& store,
                   const store::Flow& last_minute, Json& json) {
  const store::Flow rate = last_minute.PerSecond(schedule::TrafficHistory::kWindowSeconds);
  json[prefix + "_bytes"][store] = rate.bytes;
  json[prefix + "_keys"][store] = rate.keys;
  json[prefix + "_query"][store] = rate.requests;
}

}  // namespace

store::Traffic TotalTraffic(const RegionStatistics& region) {
  store::Traffic total;
  for (const auto& [store, traffic] : region.traffic) total += traffic;
  return total;
}

std::string PdKey(std::string_view key) { return ToUpperHex(key); }

std::string PdRegion(const RegionStatistics& region) { return DumpJson(RegionJson(region)); }

std::string PdRegions(const std::vector<RegionStatistics>& regions) {
  Json json = {{"count", regions.size()}, {"regions", Json::array()}};
  for (const RegionStatistics& region : regions) json["regions"].push_back(RegionJson(region));
  return DumpJson(json);
}

std::string PdRegionStats(const std::vector<RegionStatistics>& regions) {
  RegionSums all;
  std::uint64_t empty = 0;
  std::map<std::string, RegionSums> leaders, peers;
  for (const RegionStatistics& region : regions) {
    all.Add(region, {});
    if (region.keys.value_or(region.bytes) == 0) ++empty;
    for (const store::Peer& peer : region.route.region.peers) {
      const store::Traffic traffic = ReplicaTraffic(region, peer.store);
      peers[ToString(peer.store)].Add(region, traffic);
      if (region.route.leader && region.route.leader->store == peer.store) {
        leaders[ToString(peer.store)].Add(region, traffic);
      }
    }
  }
  Json json = {{"count", all.count},
               {"empty_count", empty},
               {"storage_size", PdMib(all.bytes)},
               {"storage_keys", all.keys}};
  const auto set_sums = [&json](const std::string& prefix, const auto& by_store) {
    for (const char* name : {"_count", "_size", "_keys"}) json[prefix + name] = Json::object();
    for (const auto& [store, sums] : by_store) {
      json[prefix + "_count"][store] = sums.count;
      json[prefix + "_size"][store] = PdMib(sums.bytes);
      json[prefix + "_keys"][store] = sums.keys;
      SetStoreRates(prefix + "_read", store, sums.traffic.read, json);
    }
  };
  set_sums("store_leader", leaders);
  set_sums("store_peer", peers);
  for (const auto& [store, sums] : peers) {
    SetStoreRates("store_write", store, sums.traffic.written, json);
    json["store_engine"][store] = "tikv";
  }
  return DumpJson(json);
}

std::string PdHotStores(const std::vector<RegionStatistics>& regions) {
  std::map<StoreId, store::Traffic> by_store;
  for (const RegionStatistics& region : regions) {
    for (const store::Peer& peer : region.route.region.peers) {
      by_store[peer.store] += ReplicaTraffic(region, peer.store);
    }
  }
  Json json = Json::object();
  for (const auto& [id, traffic] : by_store) {
    for (const auto& [suffix, last_minute] :
         {std::pair("-write-rate", traffic.written), std::pair("-read-rate", traffic.read)}) {
      const store::Flow rate = last_minute.PerSecond(schedule::TrafficHistory::kWindowSeconds);
      json[std::string("bytes") + suffix][ToString(id)] = rate.bytes;
      json[std::string("keys") + suffix][ToString(id)] = rate.keys;
      json[std::string("query") + suffix][ToString(id)] = rate.requests;
    }
  }
  return DumpJson(json);
}

}  // namespace rutile::rpc
