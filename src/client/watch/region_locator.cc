#include "client/watch/region_locator.h"

#include <algorithm>
#include <utility>

#include "codec/boundaries.h"
#include "proto/cdcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {

RegionLocator::RegionLocator(std::shared_ptr<TxnCore> core, std::string end)
    : core_(std::move(core)), end_(std::move(end)) {}

std::optional<RegionLocator::Target> RegionLocator::Find(const std::string& key) const {
  std::optional<Route> route = cache_.Find(key);
  if (!route) return std::nullopt;
  std::optional<std::string> address = cache_.AddressOf(route->peers[route->target].store);
  if (!address) return std::nullopt;
  return Target{.route = *std::move(route), .address = *std::move(address)};
}

void RegionLocator::Load(const std::string& key, const std::function<void(Status)>& done) {
  if (const std::optional<Route> route = cache_.Find(key)) return LoadAddress(*route, done);
  constexpr int kRegionsPerLoad = 256;
  pdpb::ScanRegionsRequest request;
  request.mutable_header()->set_caller_id(codec::kExactBoundariesCaller);
  request.set_start_key(key);
  request.set_end_key(end_);
  request.set_limit(kRegionsPerLoad);
  core_->CallPlacement<pdpb::ScanRegionsResponse>(
      "ScanRegions", "the regions of a key range", request, NewDeadline(),
      [weak = weak_from_this(), key, done](const Result<pdpb::ScanRegionsResponse>& response) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        if (!response.ok()) return done(response.status());
        self->cluster_id_ = response.value().header().cluster_id();
        for (const pdpb::Region& region : response.value().regions()) {
          if (region.region().peers().empty()) continue;
          Route route = ToRoute(region.region(), region.leader().id());
          // A route that is already cached knows which of its peers have failed.
          const std::optional<Route> cached = self->cache_.Find(route.start_key);
          if (cached && cached->version >= route.version) continue;
          self->cache_.Put(std::move(route));
        }
        if (const auto route = self->cache_.Find(key)) return self->LoadAddress(*route, done);
        done(Status(Code::kUnavailable, "placement does not know the region"));
      });
}

void RegionLocator::LoadAddress(const Route& route, const std::function<void(Status)>& done) {
  const StoreId store = route.peers[route.target].store;
  if (cache_.AddressOf(store))
    return core_->executor().Post([weak = weak_from_this(), done] {
      if (const auto self = weak.lock()) done({});
    });
  pdpb::GetStoreRequest request;
  request.set_store_id(store.value());
  core_->CallPlacement<pdpb::GetStoreResponse>(
      "GetStore", "the address of store " + ToString(store), request, NewDeadline(),
      [weak = weak_from_this(), route, store,
       done](const Result<pdpb::GetStoreResponse>& response) {
        const auto self = weak.lock();
        if (self == nullptr) return;
        if (response.ok() && !response.value().store().address().empty()) {
          self->cache_.SetAddress(store, response.value().store().address());
          return done({});
        }
        self->cache_.SwitchPeer(route, std::nullopt);
        if (!response.ok()) return done(response.status());
        done(Status(Code::kUnavailable, "placement does not know store " + ToString(store)));
      });
}

void RegionLocator::OnError(const Target& used, const cdcpb::Error& error) {
  const Route& route = used.route;
  if (error.has_not_leader()) {
    const PeerId leader(error.not_leader().leader().id());
    if (leader == PeerId() || leader == route.peers[route.target].id) {
      return cache_.SwitchPeer(route, std::nullopt);
    }
    const bool is_known =
        std::ranges::find(route.peers, leader, &Route::Peer::id) != route.peers.end();
    return is_known ? cache_.SwitchPeer(route, leader) : cache_.InvalidateIfUnchanged(route);
  }
  if (error.has_epoch_not_match()) {
    // Placement learns of a split later than the store, so the store's regions save a wait.
    bool is_replica_behind = false;
    for (const metapb::Region& region : error.epoch_not_match().current_regions()) {
      if (region.peers().empty()) continue;
      Route current = ToRoute(region, 0);
      is_replica_behind |= current.region == route.region && current.version < route.version;
      const auto peer = std::ranges::find(current.peers, used.store(), &Route::Peer::store);
      if (peer != current.peers.end()) {
        current.target = static_cast<std::size_t>(peer - current.peers.begin());
      }
      cache_.Put(std::move(current));
    }
    if (is_replica_behind) return cache_.SwitchPeer(route, std::nullopt);
    return cache_.InvalidateIfUnchanged(route);
  }
  if (error.has_region_not_found()) return cache_.InvalidateIfUnchanged(route);
  if (error.has_cluster_id_mismatch()) OnStreamLost(used);
}

void RegionLocator::OnStreamLost(const Target& used) {
  cache_.InvalidateAddress(used.store());
  cache_.SwitchPeer(used.route, std::nullopt);
}

Instant RegionLocator::NewDeadline() const {
  const TxnClientOptions& options = core_->txn_options();
  return core_->Now() + std::min(options.attempt_timeout, options.timeout / 3);
}

}  // namespace rutile::client
