#include "node/cluster_json.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>
#include <vector>

#include "base/json.h"
#include "node/health/health_json.h"
#include "schedule/balance/stuck_operations.h"
#include "schedule/load/load_monitor.h"

namespace rutile::node {
namespace {

using Json = nlohmann::ordered_json;
using placement::StoreState;
using schedule::Order;
using schedule::Picture;

constexpr std::uint64_t kMib = std::uint64_t{1} << 20;
// People read no longer lists, and numbers say how many there are.
constexpr std::size_t kMostListed = 100;

std::string_view Name(StoreState state) {
  switch (state) {
    case StoreState::kServing: return "serving";
    case StoreState::kDraining: return "draining";
    case StoreState::kLeaving: return "leaving";
    case StoreState::kGone: return "gone";
    case StoreState::kFilling: return "filling";
  }
  return "";
}

double MicrosToSeconds(std::uint64_t us) { return static_cast<double>(us) / 1e6; }

// Regions of one node that should go, and cannot.
struct Stuck {
  std::uint64_t regions = 0;
  Json why = Json::array();
};

class Description {
 public:
  Description(const placement::Placement& placement, const schedule::DrawnCluster& drawn,
              Duration dead_after)
      : placement_(placement),
        drawn_(drawn),
        dead_after_(dead_after),
        stuck_(drawn.stores.size()) {}

  Json Build() {
    for (std::size_t i = 0; i < drawn_.regions.size(); ++i) Count(static_cast<std::uint32_t>(i));
    const std::optional<placement::Member> leader = placement_.Leader();
    Json json = {{"cluster_id", placement_.cluster().value()},
                 {"placement_leader", leader ? Json(leader->name) : Json(nullptr)},
                 {"replicas", drawn_.picture.voters},
                 {"regions", drawn_.regions.size()},
                 {"nodes", Json::array()},
                 {"moves", Json::array()},
                 {"moves_under_way", drawn_.under_way.size()}};
    for (std::size_t i = 0; i < drawn_.stores.size(); ++i) json["nodes"].push_back(NodeJson(i));
    for (const Order& order : drawn_.under_way) {
      if (json["moves"].size() == kMostListed) break;
      json["moves"].push_back(MoveJson(order));
    }
    return json;
  }

 private:
  using State = Picture::Store::State;

  const std::string& NameOf(Picture::StoreIndex store) const {
    return drawn_.stores[store].info.name;
  }

  void Count(std::uint32_t place) {
    const Picture::Region& region = drawn_.picture.regions[place];
    const std::uint64_t id = drawn_.regions[place].region.id.value();
    for (const Picture::StoreIndex store : region.replicas()) {
      const State state = drawn_.picture.stores[store].state;
      const bool is_to_go = drawn_.stores[store].state == StoreState::kLeaving;
      const bool is_drained = drawn_.stores[store].state == StoreState::kDraining &&
                              store == region.leading() && drawn_.regions[place].leader;
      std::string why;
      if (is_to_go || state == State::kDead) {
        why = operations_.WhyReplicaStays(place);
      } else if (is_drained) {
        why = operations_.WhyLeaderStays(place);
      }
      if (why.empty()) continue;
      Stuck& stuck = stuck_[store];
      ++stuck.regions;
      if (stuck.why.size() < kMostListed) stuck.why.push_back({{"region", id}, {"why", why}});
    }
  }

  Json NodeJson(std::size_t i) const {
    const placement::StoreStatus& store = drawn_.stores[i];
    const Picture::Store& drawn = drawn_.picture.stores[i];
    const schedule::DrawnCluster::Share& share = drawn_.shares[i];
    const bool is_silent = drawn.is_silent || store.silent_for > kNodeDownAfter;
    Json json = {{"store_id", store.info.id.value()},
                 {"name", store.info.name},
                 {"address", store.info.address},
                 {"status_address", store.news.status_address},
                 {"version", store.info.version},
                 {"zone", store.news.zone},
                 {"state", Name(store.state)},
                 {"health", drawn.state == State::kDead ? "dead"
                            : is_silent                 ? "silent"
                                                        : "up"}};
    json["silent_seconds"] = store.silent_for ? Json(ToSeconds(*store.silent_for)) : Json(nullptr);
    json["is_placement_member"] = std::ranges::any_of(
        members_, [&](const placement::Member& member) { return member.store == store.info.id; });
    json["regions"] = share.regions;
    json["leaders"] = share.leaders;
    json["bytes"] = share.bytes;
    json["free_bytes"] = store.news.free_mib * kMib;
    json["requests_per_second"] = store.news.load.requests_per_second;
    json["write_p99_seconds"] = MicrosToSeconds(store.news.load.write_p99_us);
    json["read_p99_seconds"] = MicrosToSeconds(store.news.load.read_p99_us);
    json["stuck_regions"] = stuck_[i].regions;
    json["stuck"] = stuck_[i].why;
    json["disk"] = ToString(store.news.disk);
    if (store.state == StoreState::kLeaving && share.regions == 0) {
      json["removal_waits"] = operations_.WhyEmptyNodeStays(
          static_cast<Picture::StoreIndex>(i), json["is_placement_member"].get<bool>());
    }
    return json;
  }

  Json MoveJson(const Order& order) const {
    const bool has_from = order.from != Picture::kNoStore;
    std::string why = "spreads the data";
    if (!has_from) {
      why = "the region has too few replicas";
    } else if (drawn_.picture.stores[order.from].state == State::kDead) {
      why = NameOf(order.from) + " is dead";
    } else if (drawn_.stores[order.from].state == StoreState::kLeaving) {
      why = NameOf(order.from) + " leaves";
    } else if (schedule::HasFailedDisk(drawn_.stores[order.from], dead_after_)) {
      why = "the disk of " + NameOf(order.from) + " has been blocked for too long";
    } else if (order.kind == Order::Kind::kRemove) {
      why = "the region has too many replicas";
    }
    const auto name = [&](Picture::StoreIndex store) {
      return store == Picture::kNoStore ? Json(nullptr) : Json(NameOf(store));
    };
    return {{"region", drawn_.regions[order.region].region.id.value()},
            {"bytes", placement_.regions().BytesOf(drawn_.regions[order.region].region.id)},
            {"from", name(order.from)},
            {"to", name(order.to)},
            {"why", why},
            {"stuck", operations_.WhyMoveIsStuck(order)}};
  }

  const placement::Placement& placement_;
  const schedule::DrawnCluster& drawn_;
  const Duration dead_after_;
  const schedule::StuckOperations operations_{drawn_};
  const std::vector<placement::Member> members_ = placement_.members();
  std::vector<Stuck> stuck_;  // In the order of stores.
};

}  // namespace

std::string ClusterJson(const placement::Placement& placement, const schedule::DrawnCluster& drawn,
                        Duration dead_after, const Health& health,
                        const std::vector<placement::NodeLoad>& history) {
  Json json = Description(placement, drawn, dead_after).Build();
  json.update(ParseJson<Json>(HealthJson(health)));
  json["history"] = {{"seconds_apart", ToSeconds(schedule::LoadWatch::kEvery)},
                     {"requests_per_second", Json::array()},
                     {"write_p99_seconds", Json::array()},
                     {"read_p99_seconds", Json::array()}};
  for (const placement::NodeLoad& load : history) {
    json["history"]["requests_per_second"].push_back(load.requests_per_second);
    json["history"]["write_p99_seconds"].push_back(MicrosToSeconds(load.write_p99_us));
    json["history"]["read_p99_seconds"].push_back(MicrosToSeconds(load.read_p99_us));
  }
  return DumpJson(json);
}

}  // namespace rutile::node
