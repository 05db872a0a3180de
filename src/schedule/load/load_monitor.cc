#include "schedule/load/load_monitor.h"

#include <algorithm>
#include <bit>
#include <cstddef>
#include <utility>

#include "store/store.h"

namespace rutile::schedule {
namespace {

constexpr std::size_t kMaxHistoryPoints = Seconds(3600) / LoadMonitor::kInterval;
constexpr std::size_t kMaxHotRegions = 10;
constexpr std::uint64_t kNanosPerMicro = 1000;

// Returns the p99 of the times that were observed since `*seen`, and updates `*seen`. Heartbeats
// carry only its magnitude: a power of two nanoseconds from 16 us to 9 s.
std::uint64_t TakeP99Micros(const Histogram& times, Distribution* seen) {
  const Distribution before = std::exchange(*seen, times.Read());
  constexpr std::uint64_t kMinNanos = std::uint64_t{1} << 14;
  constexpr std::uint64_t kMaxNanos = std::uint64_t{1} << 33;
  const std::uint64_t p99 = P99Between(before, *seen);
  return p99 == 0 ? 0 : std::clamp(std::bit_ceil(p99), kMinNanos, kMaxNanos) / kNanosPerMicro;
}

}  // namespace

LoadMonitor::LoadMonitor(Deps deps)
    : deps_(std::move(deps)),
      writes_(deps_.write_time.Read()),
      reads_(deps_.read_time.Read()),
      hot_ranges_(deps_.splitter.options().hot_cpus) {}

void LoadMonitor::Start() {
  deps_.executor.PostAfter(kInterval, [this] { OnTimer(); });
}

void LoadMonitor::OnTimer() {
  Start();
  const std::uint64_t requests = deps_.requests_so_far();
  constexpr auto kSeconds = static_cast<std::uint64_t>(kInterval / Seconds(1));
  deps_.placement.heartbeats().SetLoad(
      {.requests_per_second = (requests - std::exchange(requests_, requests)) / kSeconds,
       .write_p99_us = TakeP99Micros(deps_.write_time, &writes_),
       .read_p99_us = TakeP99Micros(deps_.read_time, &reads_)});
  std::vector<HotRange> hot = hot_ranges_.Analyze(deps_.store.samples().Drain(), kInterval);
  for (const HotRange& range : hot) {
    if (range.split_at) deps_.splitter.SplitNear(range.region, *range.split_at);
  }
  ReportRegionLoads(hot);
  hot.resize(std::min(hot.size(), kMaxHotRegions));
  traffic_.AddInterval(deps_.store.TakeTraffic(), deps_.store.clock().WallMillis(),
                       [this](RegionId id) { return deps_.store.GetLeaseState(id); });

  placement::NodeLoad all;
  for (const placement::StoreStatus& store : deps_.placement.Stores()) {
    if (!store.heartbeat_age || *store.heartbeat_age > kInterval) continue;
    all.requests_per_second += store.heartbeat.load.requests_per_second;
    all.write_p99_us = std::max(all.write_p99_us, store.heartbeat.load.write_p99_us);
    all.read_p99_us = std::max(all.read_p99_us, store.heartbeat.load.read_p99_us);
  }
  MutexLock lock(mutex_);
  hot_ = std::move(hot);
  history_.push_back(all);
  if (history_.size() > kMaxHistoryPoints) history_.pop_front();
}

void LoadMonitor::ReportRegionLoads(const std::vector<HotRange>& hot) {
  constexpr auto kSeconds = static_cast<std::uint64_t>(kInterval / Seconds(1));
  constexpr std::uint64_t kWeight = 8;  // A moving average in which the new sample counts 1/8.
  std::map<RegionId, std::uint64_t> requests = deps_.store.TakeRequests();
  for (const auto& [id, qps] : smoothed_qps_) requests.try_emplace(id, 0);
  // Scans and large values count as the number of simple requests that would take as much CPU time.
  for (const HotRange& range : hot) {
    const auto equivalent =
        static_cast<std::uint64_t>(range.cpus * placement::kRequestsPerCpu) * kSeconds;
    requests[range.region] = std::max(requests[range.region], equivalent);
  }
  std::map<RegionId, std::uint32_t> busy;
  placement::RegionNumbers reported;
  for (const auto& [id, count] : requests) {
    const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(id);
    if (!replica || !replica->is_leader || id < store::kFirstUserRegion) continue;
    const std::uint64_t before = smoothed_qps_[id];
    const auto smoothed =
        static_cast<std::uint32_t>((before * (kWeight - 1) + count / kSeconds) / kWeight);
    if (smoothed > 0) busy[id] = smoothed;
    if (smoothed > 0 || before > 0) reported[id] = smoothed;
  }
  smoothed_qps_ = std::move(busy);
  if (!reported.empty()) deps_.placement.heartbeats().ReportLoads(reported);
}

std::vector<placement::NodeLoad> LoadMonitor::History() const {
  MutexLock lock(mutex_);
  return {history_.begin(), history_.end()};
}

std::vector<HotRange> LoadMonitor::HotRegions() const {
  MutexLock lock(mutex_);
  return hot_;
}

std::uint64_t P99Between(const Distribution& before, const Distribution& after) {
  const Buckets& buckets = after.buckets;
  const std::uint64_t count = after.count - before.count;
  std::uint64_t above = count / 100;  // The number of values that may exceed the p99.
  for (std::size_t i = after.counts.size(); count > 0 && i-- > 0;) {
    const std::uint64_t here = after.counts[i] - before.counts[i];
    if (here > above) return buckets.bounds[std::min(i, buckets.bounds.size() - 1)];
    above -= here;
  }
  return 0;
}

}  // namespace rutile::schedule
