#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "api/admin/services.h"
#include "api/common/convert.h"
#include "api/common/split_limits.h"
#include "api/pd/placement_call.h"
#include "base/task.h"
#include "codec/boundaries.h"
#include "placement/rules/policy_map.h"
#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

using client::RegionAdminClient;

std::uint64_t Percentage(std::size_t done, std::size_t total) {
  return total == 0 ? 100 : done * 100 / total;
}

constexpr Duration kRoutePollInterval = Milliseconds(5);
constexpr int kMaxRoutePolls = 400;

// Calls `then` once `are_known` returns true, or after the last poll. A new region's first
// heartbeat arrives shortly after the split. The client must not get its response earlier, because
// it looks the region up next.
void AwaitRoutes(Executor& executor, std::function<bool()> are_known, Task then,
                 int polls_left = kMaxRoutePolls) {
  if (polls_left == 0 || are_known()) return then();
  executor.PostAfter(kRoutePollInterval, [&executor, are_known = std::move(are_known),
                                          then = std::move(then), polls_left]() mutable {
    AwaitRoutes(executor, std::move(are_known), std::move(then), polls_left - 1);
  });
}

bool IsReportedByLeader(const std::optional<placement::Route>& route) {
  return route && route->leader && !route->is_trimmed;
}

// Splits at `keys`, and waits for the routes on both sides of each. Region ids would not tell: the
// rightmost region has its parent's, and the leftmost starts at no split key.
void SplitAndAwaitRoutes(const placement::Placement& placement, RegionAdminClient& regions,
                         std::vector<std::string> keys, RegionAdminClient::SplitDone done) {
  regions.SplitAt(std::move(keys), [&routes = placement.regions(), &executor = regions.executor(),
                                    done = std::move(done)](
                                       const RegionAdminClient::RegionsByStartKey& split_regions,
                                       const Status& status) mutable {
    const auto is_known = [&routes](const auto& entry) {
      const std::optional<placement::Route> right = routes.FindRoute(entry.first);
      return IsReportedByLeader(right) && right->region.start_key == entry.first &&
             IsReportedByLeader(routes.FindRouteBefore(entry.first));
    };
    AwaitRoutes(
        executor,
        [split_regions, is_known] { return std::ranges::all_of(split_regions, is_known); },
        [split_regions, status, done = std::move(done)]() mutable { done(split_regions, status); });
  });
}

// Scatters regions over the stores. After a split, the child regions have their parent's stores and
// leader. Each region picks its new leader among its voters by its ID, so the leaders spread evenly
// and repeated requests give the same result. Placement moves the replicas afterward.
//
// Thread-safe and copyable: it has no state of its own.
class RegionScatterer {
 public:
  using Done = UniqueFunction<void(std::vector<RegionId> failed)>;
  RegionScatterer(placement::Placement& placement,
                  const std::shared_ptr<RegionAdminClient>& regions)
      : placement_(placement), regions_(regions) {}

  // Scatters `ids`. `done` receives the regions whose leader transfer could not be requested.
  void Run(const std::vector<RegionId>& ids, Done done) const {
    const auto are_known = [&routes = placement_.regions(), ids] {
      return std::ranges::all_of(
          ids, [&routes](RegionId id) { return IsReportedByLeader(routes.FindRoute(id)); });
    };
    AwaitRoutes(regions_->executor(), are_known,
                [self = *this, ids, done = std::move(done)]() mutable {
                  self.placement_.heartbeats().Scatter(ids);
                  self.TransferLeaders(ids, std::move(done));
                });
  }

 private:
  void TransferLeaders(const std::vector<RegionId>& ids, Done done) const {
    struct Progress {
      std::atomic<std::size_t> remaining = 0;
      std::vector<RegionId> ids = {};
      std::vector<char> ok = {};
      Done done = {};
    };
    const auto progress = std::make_shared<Progress>();
    progress->remaining = ids.size() + 1;
    progress->ids = ids;
    progress->ok.resize(ids.size());
    progress->done = std::move(done);
    const auto count_down = [progress] {
      if (--progress->remaining > 0) return;
      std::vector<RegionId> failed;
      for (std::size_t i = 0; i < progress->ids.size(); ++i) {
        if (progress->ok[i] == 0) failed.push_back(progress->ids[i]);
      }
      progress->done(std::move(failed));
    };
    for (std::size_t i = 0; i < ids.size(); ++i) {
      TransferLeader(ids[i], [progress, count_down, i](const Status& status) {
        progress->ok[i] = status.ok() ? 1 : 0;
        count_down();
      });
    }
    count_down();
  }

  void TransferLeader(RegionId id, std::function<void(Status)> done) const {
    const std::optional<placement::Route> route = placement_.regions().FindRoute(id);
    if (!route || !route->leader) {
      return done(Status(Code::kUnavailable, "the region has no known leader"));
    }
    // Where the rules prefer some leaders, the scheduler chooses among those.
    using Role = placement::ReplicaRule::Role;
    const auto rules = PoliciesOf(*placement_.View(), placement_.replicas());
    for (const auto& rule : rules->policies[rules->Find(route->region.start_key).policy]) {
      if (rule.role == Role::kLeader || rule.role == Role::kFollower) return done({});
    }
    std::vector<store::Peer> voters;
    for (const store::Peer& peer : route->region.peers) {
      if (peer.role == store::PeerRole::kVoter) voters.push_back(peer);
    }
    if (voters.empty())
      return done(Status(Code::kUnavailable, "a membership change of the region is in progress"));
    const std::vector<placement::StoreStatus> stores = placement_.Stores();
    std::erase_if(voters, [&](const store::Peer& voter) {
      return std::ranges::any_of(stores, [&](const placement::StoreStatus& store) {
        return store.info.id == voter.store &&
               store.heartbeat.disk != store::DiskCondition::kHealthy;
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
    done(Status(Code::kUnavailable, "the store of the region's leader is unknown"));
  }

  placement::Placement& placement_;
  const std::shared_ptr<RegionAdminClient> regions_;
};

std::vector<RegionId> RequestedRegionIds(const pdpb::ScatterRegionRequest& request) {
  std::vector<RegionId> ids;
  for (const std::uint64_t id : request.regions_id()) ids.push_back(codec::ResolveRegionAlias(id));
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  const std::uint64_t single_id = request.region_id();
#pragma GCC diagnostic pop
  if (ids.empty())
    ids.push_back(codec::ResolveRegionAlias(single_id != 0 ? single_id : request.region().id()));
  return ids;
}

// Splits at the request's keys, and adds the regions that start at them to the response. `then`
// gets the percentage of the keys that were split. If the split failed and there are no regions,
// the response gets an error; otherwise clients would continue as if the regions existed.
template <class Request, class Response, class Then>
void SplitAtRequestedKeys(const placement::Placement& placement, RegionAdminClient& regions,
                          const Request& request, Response* response, Done done, Then then) {
  if (Status status = CheckSplitKeys(request.split_keys()); !status.ok()) {
    return done(std::move(status));
  }
  const std::set<std::string> keys(request.split_keys().begin(), request.split_keys().end());
  auto respond = [response, total = keys.size(), then, done = std::move(done)](
                     const RegionAdminClient::RegionsByStartKey& split,
                     const Status& status) mutable {
    for (const auto& [start_key, region] : split) response->add_regions_id(region.value());
    if (split.empty() && !status.ok()) SetHeaderError(pdpb::UNKNOWN, status.ToString(), response);
    then(Percentage(split.size(), total), std::move(done));
  };
  SplitAndAwaitRoutes(placement, regions, ToVector(keys), std::move(respond));
}

void ScatterRegions(const RegionScatterer& scatterer, const pdpb::ScatterRegionRequest& request,
                    pdpb::ScatterRegionResponse* response, Done done) {
  const std::vector<RegionId> ids = RequestedRegionIds(request);
  if (Status status = CheckRegionCount(ids.size()); !status.ok()) return done(std::move(status));
  scatterer.Run(ids, [response, count = ids.size(),
                      done = std::move(done)](const std::vector<RegionId>& failed) mutable {
    response->set_finished_percentage(Percentage(count - failed.size(), count));
    for (const RegionId region : failed) response->add_failed_regions_id(region.value());
    // Clients check only the error in the header.
    if (failed.size() == count) {
      SetHeaderError(pdpb::REGION_NOT_FOUND,
                     "region " + ToString(failed.front()) + " has no leader or does not exist",
                     response);
    }
    done();
  });
}

// Describes the region's replica move, if one is in progress. Splits and the leader transfers of a
// scatter are complete when their calls return.
void DescribeOperator(const placement::Placement& placement, RegionId region,
                      pdpb::GetOperatorResponse* response) {
  const std::shared_ptr<const placement::State> state = placement.View();
  const auto move = state->moves.find(region);
  if (move == state->moves.end()) return;
  response->set_status(pdpb::RUNNING);
  response->set_kind("region");
  if (move->second.from.IsZero()) {
    response->set_desc("add-peer");
  } else if (move->second.to.IsZero()) {
    response->set_desc("remove-peer");
  } else {
    // Clients wait for an operator that is named "scatter-region".
    response->set_desc(placement.regions().ToScatter().contains(region) ? "scatter-region"
                                                                        : "move-peer");
  }
}

}  // namespace

void RegisterSplitCalls(placement::Placement& placement,
                        const std::shared_ptr<client::RegionAdminClient>& regions,
                        Methods* methods) {
  const PlacementCalls pd{placement, methods};
  const RegionScatterer scatterer(placement, regions);
  pd.Handle<pdpb::SplitRegionsRequest, pdpb::SplitRegionsResponse>(
      "SplitRegions", [&placement, regions](const auto& request, auto* response, Done done) {
        const auto respond = [response](std::uint64_t percentage, Done finish) {
          response->set_finished_percentage(percentage);
          finish();
        };
        SplitAtRequestedKeys(placement, *regions, request, response, std::move(done), respond);
      });
  pd.Handle<pdpb::SplitAndScatterRegionsRequest, pdpb::SplitAndScatterRegionsResponse>(
      "SplitAndScatterRegions",
      [&placement, regions, scatterer](const auto& request, auto* response, Done done) {
        const auto scatter = [response, scatterer](std::uint64_t percentage, Done finish) {
          response->set_split_finished_percentage(percentage);
          if (response->header().has_error()) return finish();
          std::vector<RegionId> ids;
          for (const std::uint64_t id : response->regions_id()) ids.emplace_back(id);
          scatterer.Run(ids, [response, count = ids.size(), finish = std::move(finish)](
                                 const std::vector<RegionId>& failed) mutable {
            response->set_scatter_finished_percentage(Percentage(count - failed.size(), count));
            finish();
          });
        };
        SplitAtRequestedKeys(placement, *regions, request, response, std::move(done), scatter);
      });
  pd.Handle<pdpb::ScatterRegionRequest, pdpb::ScatterRegionResponse>(
      "ScatterRegion", [scatterer](const auto& request, auto* response, Done done) {
        ScatterRegions(scatterer, request, response, std::move(done));
      });
  pd.HandleLocal<pdpb::GetOperatorRequest, pdpb::GetOperatorResponse>(
      "GetOperator", [&placement](const auto& request, auto* response) {
        response->set_region_id(request.region_id());
        if (!placement.regions().FindRoute(codec::ResolveRegionAlias(request.region_id()))) {
          SetHeaderError(pdpb::REGION_NOT_FOUND,
                         fmt::format("there is no region {}", request.region_id()), response);
        } else {
          DescribeOperator(placement, codec::ResolveRegionAlias(request.region_id()), response);
        }
      });
}

}  // namespace rutile::rpc
