#include "api/pd_http/store_progress.h"

#include <algorithm>
#include <cstddef>
#include <limits>
#include <utility>

namespace rutile::rpc {
namespace {

constexpr Duration kProgressPollInterval = Milliseconds(500);
constexpr Duration kProgressSampleInterval = Seconds(10);
constexpr Duration kProgressWindow = Seconds(600);

bool HasProgress(placement::StoreState state) {
  return state == placement::StoreState::kDecommissioning ||
         state == placement::StoreState::kPreparing;
}

// As in PD, a region counts as at least one MiB, so that moving small regions is progress too.
double ProgressMibOf(const schedule::ClusterInfo::StoreTotals& totals) {
  return static_cast<double>(std::max(totals.mib, totals.regions));
}

// A view of the whole cluster is costly. It is taken when a store's state changes, and otherwise
// once in each sample interval while any store has progress.
void PollStoreProgress(node::Node& node, std::shared_ptr<StoreProgress> progress,
                       Executor& executor, const std::map<StoreId, placement::StoreState>& seen,
                       Instant sampled_at) {
  const Instant now = node.placement().clock().Now();
  std::map<StoreId, placement::StoreState> states = node.placement().View()->store_states;
  std::erase_if(states, [](const auto& store) { return !HasProgress(store.second); });
  if (states != seen || (!states.empty() && now - sampled_at >= kProgressSampleInterval)) {
    progress->Update(node.GetClusterInfo(), now);
    sampled_at = now;
  }
  executor.PostAfter(kProgressPollInterval, [&node, progress = std::move(progress), &executor,
                                             states = std::move(states), sampled_at]() mutable {
    PollStoreProgress(node, std::move(progress), executor, states, sampled_at);
  });
}

}  // namespace

std::vector<StoreProgress::Entry> StoreProgress::Update(const schedule::ClusterInfo& cluster,
                                                        Instant now) {
  double share = 0;
  for (const auto& totals : cluster.totals) {
    share += ProgressMibOf(totals) / static_cast<double>(cluster.totals.size());
  }
  std::vector<Entry> entries;
  const MutexLock lock(mutex_);
  std::map<StoreId, History> earlier = std::exchange(histories_, {});
  for (std::size_t i = 0; i < cluster.stores.size(); ++i) {
    const placement::StoreStatus& store = cluster.stores[i];
    if (!HasProgress(store.state)) continue;
    const bool is_removing = store.state == placement::StoreState::kDecommissioning;
    History& history = histories_[store.info.id] = std::move(earlier[store.info.id]);
    if (history.is_removing != is_removing) history = {.is_removing = is_removing};

    const double mib = ProgressMibOf(cluster.totals[i]);
    history.peak_mib = std::max(history.peak_mib, mib);
    std::deque<Sample>& samples = history.samples;
    // Until a restarted node knows all regions, a store's size grows without any data moving.
    if (!cluster.has_all_keys) samples.clear();
    while (!samples.empty() && now - samples.front().at > kProgressWindow) samples.pop_front();
    if (samples.empty() || now - samples.back().at >= kProgressSampleInterval) {
      samples.push_back({.at = now, .mib = mib});
    }
    const double total = is_removing ? history.peak_mib : share;
    const double left = is_removing ? mib : std::max(share - mib, 0.0);
    const double moved = (mib - samples.front().mib) * (is_removing ? -1 : 1);
    Entry entry{.store = store.info.id, .is_removing = is_removing};
    entry.fraction = total > 0 ? 1 - left / total : (cluster.has_all_keys ? 1 : 0);
    if (moved > 0)
      entry.mib_per_second = moved / std::max(ToSeconds(now - samples.front().at), 1.0);
    if (entry.fraction < 1) {
      entry.seconds_left =
          moved > 0 ? left / entry.mib_per_second : std::numeric_limits<double>::max();
    }
    entries.push_back(entry);
  }
  return entries;
}

void FollowStoreProgress(node::Node& node, std::shared_ptr<StoreProgress> progress,
                         Executor& executor) {
  executor.Post([&node, progress = std::move(progress), &executor]() mutable {
    PollStoreProgress(node, std::move(progress), executor, {}, Instant());
  });
}

}  // namespace rutile::rpc
