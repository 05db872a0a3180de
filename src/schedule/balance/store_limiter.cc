#include "schedule/balance/store_limiter.h"

#include <algorithm>
#include <utility>

namespace rutile::schedule {

void StoreLimiter::GrantQuotas(Instant now, ClusterInfo* cluster) {
  // Plans are about a second apart while a bucket is empty, and no token should be lost meanwhile.
  constexpr Duration kBurst = Seconds(2);
  const Buckets additions = std::exchange(additions_, {}), removals = std::exchange(removals_, {});
  for (std::size_t i = 0; i < cluster->stores.size(); ++i) {
    const StoreId id = cluster->stores[i].info.id;
    ClusterView::Store& store = cluster->view.stores[i];
    // Removing a replica costs a store nothing if it is down.
    if (store.state == ClusterView::Store::State::kDown) continue;
    const auto refill = [&](double per_minute, const Buckets& before, Buckets& after, int* quota) {
      if (per_minute >= placement::StoreLimit::kUnlimited) return;
      const auto old = before.find(id);
      TokenBucket bucket = old == before.end() ? TokenBucket(kBurst, /*initial=*/1) : old->second;
      bucket.Refill(now, per_minute / 60);
      *quota = static_cast<int>(bucket.balance());
      after.emplace(id, bucket);
    };
    const placement::StoreLimit limit = cluster->settings.LimitOf(id, cluster->stores[i].state);
    refill(limit.add_peer, additions, additions_, &store.add_quota);
    refill(limit.remove_peer, removals, removals_, &store.remove_quota);
  }
}

void StoreLimiter::Charge(const placement::Move& move) {
  const auto take = [](Buckets& buckets, StoreId store) {
    // Scattering ignores the quotas, and must not leave a debt that holds up repairs.
    if (const auto found = buckets.find(store); found != buckets.end())
      found->second.Take(std::min(1.0, found->second.balance()));
  };
  take(additions_, move.to);
  take(removals_, move.from);
}

bool StoreLimiter::IsExhausted() const {
  const auto is_empty = [](const auto& bucket) { return bucket.second.balance() < 1; };
  return std::ranges::any_of(additions_, is_empty) || std::ranges::any_of(removals_, is_empty);
}

}  // namespace rutile::schedule
