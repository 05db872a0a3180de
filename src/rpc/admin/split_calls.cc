#include "rpc/admin/split_calls.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/task.h"
#include "proto/pdpb.pb.h"
#include "rpc/services/convert.h"
#include "rpc/services/pd/placement_call.h"
#include "rpc/services/split_limits.h"

namespace rutile::rpc {
namespace {

using client::RegionCalls;

std::uint64_t Percentage(std::size_t done, std::size_t all) {
  return all == 0 ? 100 : done * 100 / all;
}

constexpr Duration kAwaitNews = Milliseconds(5);
constexpr int kMostTries = 400;

// Placement hears of a new region, from who leads it, a moment after the split. Others must not be
// told before: they ask where it is.
void AwaitNews(const placement::Placement& placement, Executor& executor,
               std::vector<RegionId> regions, Task then, int tries = kMostTries) {
  const auto is_known = [&placement](RegionId id) {
    const std::optional<placement::Route> route = placement.regions().FindRoute(id);
    return route && route->leader;
  };
  if (tries == 0 || std::ranges::all_of(regions, is_known)) return then();
  executor.PostAfter(kAwaitNews, [&placement, &executor, regions = std::move(regions),
                                  then = std::move(then), tries]() mutable {
    AwaitNews(placement, executor, std::move(regions), std::move(then), tries - 1);
  });
}

// Regions that are split lie where the one was, and are led there. Each chooses a voter by its id,
// so that many are led by all, whoever asks how often. Placement moves their replicas afterwards.
class Scatter {
 public:
  using Done = UniqueFunction<void(std::vector<RegionId> failed)>;
  Scatter(placement::Placement& placement, const std::shared_ptr<RegionCalls>& regions)
      : placement_(placement), regions_(regions) {}

  void Run(const std::vector<RegionId>& ids, Done done) const {
    AwaitNews(placement_, regions_->executor(), ids,
              [self = *this, ids, done = std::move(done)]() mutable {
                self.placement_.heartbeats().Scatter(ids);
                self.MoveAll(ids, std::move(done));
              });
  }

 private:
  void MoveAll(const std::vector<RegionId>& ids, Done done) const {
    struct Waiting {
      std::atomic<std::size_t> left = 0;
      std::vector<RegionId> ids = {};
      std::vector<char> ok = {};
      Done done = {};
    };
    const auto waiting = std::make_shared<Waiting>();
    waiting->left = ids.size() + 1;
    waiting->ids = ids;
    waiting->ok.resize(ids.size());
    waiting->done = std::move(done);
    const auto one_less = [waiting] {
      if (--waiting->left > 0) return;
      std::vector<RegionId> failed;
      for (std::size_t i = 0; i < waiting->ids.size(); ++i) {
        if (waiting->ok[i] == 0) failed.push_back(waiting->ids[i]);
      }
      waiting->done(std::move(failed));
    };
    for (std::size_t i = 0; i < ids.size(); ++i) {
      Move(ids[i], [waiting, one_less, i](const Status& status) {
        waiting->ok[i] = status.ok() ? 1 : 0;
        one_less();
      });
    }
    one_less();
  }

  void Move(RegionId id, std::function<void(Status)> done) const {
    const std::optional<placement::Route> route = placement_.regions().FindRoute(id);
    if (!route || !route->leader) {
      return done(Status(Code::kUnavailable, "nobody is known to lead it"));
    }
    std::vector<store::Peer> voters;
    for (const store::Peer& peer : route->region.peers) {
      if (peer.role == store::PeerRole::kVoter) voters.push_back(peer);
    }
    if (voters.empty()) return done(Status(Code::kUnavailable, "its members are being changed"));
    const std::vector<placement::StoreStatus> stores = placement_.Stores();
    std::erase_if(voters, [&](const store::Peer& voter) {
      return std::ranges::any_of(stores, [&](const placement::StoreStatus& store) {
        return store.info.id == voter.store && store.news.disk != store::DiskCondition::kHealthy;
      });
    });
    if (voters.empty()) return done({});  // No voter is a better leader than the current one.
    std::ranges::sort(voters, {}, &store::Peer::store);
    const store::Peer& chosen = voters[id.value() % voters.size()];
    if (chosen.id == route->leader->id) return done({});
    for (const placement::StoreStatus& store : stores) {
      if (store.info.id != route->leader->store) continue;
      return regions_->TransferLeadership(store.info.address, id, chosen.id, std::move(done));
    }
    done(Status(Code::kUnavailable, "its leader's store is not known"));
  }

  placement::Placement& placement_;
  const std::shared_ptr<RegionCalls> regions_;
};

std::vector<RegionId> RegionsOf(const pdpb::ScatterRegionRequest& request) {
  std::vector<RegionId> ids;
  for (const std::uint64_t id : request.regions_id()) ids.emplace_back(id);
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  const std::uint64_t one = request.region_id();
#pragma GCC diagnostic pop
  if (ids.empty()) ids.emplace_back(one != 0 ? one : request.region().id());
  return ids;
}

std::vector<RegionId> IdsOf(const RegionCalls::Begun& begun) {
  std::vector<RegionId> ids;
  for (const auto& [place, region] : begun) ids.push_back(region);
  return ids;
}

template <class Request>
std::vector<std::string> KeysOf(const Request& request) {
  std::vector<std::string> keys = ToVector(request.split_keys());
  std::ranges::sort(keys);
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  return keys;
}

// What became of a request to split. An answer without any of the regions must be an error: clients
// would go on as if they were there.
template <class Response>
bool FillSplit(const RegionCalls::Begun& begun, const Status& why, Response* response) {
  for (const auto& [place, region] : begun) response->add_regions_id(region.value());
  if (!begun.empty() || why.ok()) return true;
  SetHeaderError(pdpb::UNKNOWN, why.ToString(), response);
  return false;
}

void ScatterRegions(const Scatter& scatter, const pdpb::ScatterRegionRequest& request,
                    pdpb::ScatterRegionResponse* response, Done done) {
  const std::vector<RegionId> ids = RegionsOf(request);
  if (Status status = CheckRegionCount(ids.size()); !status.ok()) return done(std::move(status));
  scatter.Run(ids, [response, count = ids.size(),
                    done = std::move(done)](const std::vector<RegionId>& failed) mutable {
    response->set_finished_percentage(Percentage(count - failed.size(), count));
    for (const RegionId region : failed) response->add_failed_regions_id(region.value());
    if (failed.size() == count) {  // Clients look no further than for an error.
      SetHeaderError(pdpb::REGION_NOT_FOUND,
                     "region " + ToString(failed.front()) + " has no leader, or there is none",
                     response);
    }
    done();
  });
}

// Names the replica move that is under way, if there is one. Splits and the leader transfers of a
// scatter are complete when their calls return.
void DescribeOperator(const placement::Placement& placement, RegionId region,
                      pdpb::GetOperatorResponse* response) {
  const std::shared_ptr<const placement::State> state = placement.View();
  const auto move = state->moves.find(region);
  if (move == state->moves.end()) return;
  response->set_status(pdpb::RUNNING);
  response->set_kind("region");
  if (move->second.kind == placement::OperatorKind::kAdd) {
    response->set_desc("add-peer");
  } else if (move->second.kind == placement::OperatorKind::kRemove) {
    response->set_desc("remove-peer");
  } else {
    // Clients wait for an operator with the first name.
    response->set_desc(placement.regions().ToScatter().contains(region) ? "scatter-region"
                                                                        : "move-peer");
  }
}

}  // namespace

void RegisterSplitCalls(placement::Placement& placement,
                        const std::shared_ptr<client::RegionCalls>& regions, Methods* methods) {
  const ClusterId cluster = placement.cluster();
  const std::string service = "/pdpb.PD/";
  const Scatter scatter(placement, regions);
  HandlePlacementCall<pdpb::SplitRegionsRequest, pdpb::SplitRegionsResponse>(
      methods, cluster, service + "SplitRegions",
      [&placement, regions](const auto& request, auto* response, Done done) {
        if (Status status = CheckSplitKeys(request.split_keys()); !status.ok()) {
          return done(std::move(status));
        }
        std::vector<std::string> keys = KeysOf(request);
        const std::size_t all = keys.size();
        regions->SplitAt(
            std::move(keys),
            [&placement, &executor = regions->executor(), response, all, done = std::move(done)](
                const RegionCalls::Begun& begun, const Status& why) mutable {
              response->set_finished_percentage(Percentage(begun.size(), all));
              FillSplit(begun, why, response);
              AwaitNews(placement, executor, IdsOf(begun),
                        [done = std::move(done)]() mutable { done(); });
            });
      });
  HandlePlacementCall<pdpb::SplitAndScatterRegionsRequest, pdpb::SplitAndScatterRegionsResponse>(
      methods, cluster, service + "SplitAndScatterRegions",
      [regions, scatter](const auto& request, auto* response, Done done) {
        if (Status status = CheckSplitKeys(request.split_keys()); !status.ok()) {
          return done(std::move(status));
        }
        std::vector<std::string> keys = KeysOf(request);
        const std::size_t all = keys.size();
        regions->SplitAt(
            std::move(keys), [response, all, scatter, done = std::move(done)](
                                 const RegionCalls::Begun& begun, const Status& why) mutable {
              response->set_split_finished_percentage(Percentage(begun.size(), all));
              if (!FillSplit(begun, why, response)) return done();
              const std::vector<RegionId> ids = IdsOf(begun);
              scatter.Run(ids, [response, count = ids.size(), done = std::move(done)](
                                   const std::vector<RegionId>& failed) mutable {
                response->set_scatter_finished_percentage(Percentage(count - failed.size(), count));
                done();
              });
            });
      });
  HandlePlacementCall<pdpb::ScatterRegionRequest, pdpb::ScatterRegionResponse>(
      methods, cluster, service + "ScatterRegion",
      [scatter](const auto& request, auto* response, Done done) {
        ScatterRegions(scatter, request, response, std::move(done));
      });
  HandlePlacementCall<pdpb::GetOperatorRequest, pdpb::GetOperatorResponse>(
      methods, cluster, service + "GetOperator",
      [&placement](const auto& request, auto* response, Done done) {
        response->set_region_id(request.region_id());
        if (!placement.regions().FindRoute(RegionId(request.region_id()))) {
          SetHeaderError(pdpb::REGION_NOT_FOUND,
                         fmt::format("there is no region {}", request.region_id()), response);
        } else {
          DescribeOperator(placement, RegionId(request.region_id()), response);
        }
        done();
      });
}

}  // namespace rutile::rpc
