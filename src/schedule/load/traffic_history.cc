#include "schedule/load/traffic_history.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace rutile::schedule {
namespace {

// These are PD's thresholds per second. Reaching any one of the three makes a peer hot.
constexpr store::Flow kHotReads = {.bytes = 8 << 10, .keys = 128, .requests = 128};
constexpr store::Flow kHotWrites = {.bytes = 1 << 10, .keys = 32, .requests = 32};

bool ReachesAny(const store::Flow& rate, const store::Flow& threshold) {
  return rate.bytes >= threshold.bytes || rate.keys >= threshold.keys ||
         rate.requests >= threshold.requests;
}

}  // namespace

std::vector<HotPeer> TrafficHistory::FindHot(const TrafficByRegion& traffic, bool is_write,
                                             const FindReplica& find_replica) const {
  std::vector<HotPeer> hot;
  for (const auto& [id, flows] : traffic) {
    const store::Flow rate = (is_write ? flows.written : flows.read).PerSecond(interval_seconds_);
    if (!ReachesAny(rate, is_write ? kHotWrites : kHotReads)) continue;
    const std::optional<store::LeaseState> replica = find_replica(id);
    if (!replica) continue;
    hot.push_back({.region = replica->region,
                   .peer = replica->self,
                   .is_leader = replica->is_leader,
                   .is_write = is_write,
                   .per_second = rate});
  }
  std::ranges::stable_sort(hot, std::greater(),
                           [](const HotPeer& peer) { return peer.per_second.bytes; });
  hot.resize(std::min(hot.size(), kMaxHotPeers));
  return hot;
}

void TrafficHistory::AddInterval(TrafficByRegion traffic, std::uint64_t end_ms,
                                 const FindReplica& find_replica) {
  std::vector<HotPeer> hot = FindHot(traffic, /*is_write=*/false, find_replica);
  std::ranges::move(FindHot(traffic, /*is_write=*/true, find_replica), std::back_inserter(hot));
  const std::uint64_t intervals_per_window = kWindowSeconds / interval_seconds_;

  MutexLock lock(mutex_);
  for (HotPeer& peer : hot) {
    const auto before = std::ranges::find_if(hot_, [&peer](const HotPeer& other) {
      return other.region->id == peer.region->id && other.is_write == peer.is_write;
    });
    const std::uint32_t hot_for = before == hot_.end() ? 0 : before->degree;
    peer.time_ms = end_ms;
    peer.degree = hot_for + 1;
    if (hot_for % intervals_per_window == 0) history_.push_back(peer);
  }
  hot_ = std::move(hot);
  while (history_.size() > kMaxHistory) history_.pop_front();
  intervals_.push_back(std::move(traffic));
  if (intervals_.size() > intervals_per_window) intervals_.pop_front();
}

store::Traffic TrafficHistory::LastMinute(RegionId region) const {
  store::Traffic sum;
  MutexLock lock(mutex_);
  for (const TrafficByRegion& interval : intervals_) {
    if (const auto found = interval.find(region); found != interval.end()) sum += found->second;
  }
  return sum;
}

std::vector<HotPeer> TrafficHistory::HotPeers() const {
  MutexLock lock(mutex_);
  return hot_;
}

std::vector<HotPeer> TrafficHistory::HotPeersBetween(std::uint64_t start_ms,
                                                     std::uint64_t end_ms) const {
  std::vector<HotPeer> found;
  MutexLock lock(mutex_);
  std::ranges::copy_if(history_, std::back_inserter(found), [&](const HotPeer& peer) {
    return peer.time_ms >= start_ms && peer.time_ms <= end_ms;
  });
  return found;
}

}  // namespace rutile::schedule
