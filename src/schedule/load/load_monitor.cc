#include "schedule/load/load_monitor.h"

#include <algorithm>
#include <cstddef>
#include <utility>

namespace rutile::schedule {
namespace {

constexpr std::size_t kRemembered = Seconds(3600) / LoadWatch::kEvery;
constexpr std::size_t kShownRanges = 10;
constexpr std::uint64_t kNanosOfMicro = 1000;

// Of what was observed since `*seen`, which moves on to now.
std::uint64_t TakeP99Micros(const Histogram& times, Histogram::Snapshot* seen) {
  const Histogram::Snapshot before = std::exchange(*seen, times.Read());
  return P99Between(before, *seen, times.buckets()) / kNanosOfMicro;
}

}  // namespace

LoadWatch::LoadWatch(Parts parts)
    : parts_(std::move(parts)),
      writes_(parts_.write_time.Read()),
      reads_(parts_.read_time.Read()),
      hot_ranges_(parts_.splitter.options().hot_from) {}

void LoadWatch::Start() {
  parts_.executor.PostAfter(kEvery, [this] { Look(); });
}

void LoadWatch::Look() {
  Start();
  const std::uint64_t requests = parts_.requests_so_far();
  constexpr auto kSeconds = static_cast<std::uint64_t>(kEvery / Seconds(1));
  parts_.placement.heartbeats().SetLoad(
      {.requests_per_second = (requests - std::exchange(requests_, requests)) / kSeconds,
       .write_p99_us = TakeP99Micros(parts_.write_time, &writes_),
       .read_p99_us = TakeP99Micros(parts_.read_time, &reads_)});
  std::vector<HotRange> hot = hot_ranges_.Look(parts_.store.samples().Take(), kEvery);
  for (const HotRange& range : hot) {
    if (range.split_at) parts_.splitter.SplitNear(range.region, *range.split_at);
  }
  TellRegions(hot);
  hot.resize(std::min(hot.size(), kShownRanges));

  placement::NodeLoad all;
  for (const placement::StoreStatus& store : parts_.placement.Stores()) {
    if (!store.silent_for || *store.silent_for > kEvery) continue;
    all.requests_per_second += store.news.load.requests_per_second;
    all.write_p99_us = std::max(all.write_p99_us, store.news.load.write_p99_us);
    all.read_p99_us = std::max(all.read_p99_us, store.news.load.read_p99_us);
  }
  MutexLock lock(mutex_);
  hot_ = std::move(hot);
  history_.push_back(all);
  if (history_.size() > kRemembered) history_.pop_front();
}

void LoadWatch::TellRegions(const std::vector<HotRange>& hot) {
  constexpr auto kSeconds = static_cast<std::uint64_t>(kEvery / Seconds(1));
  constexpr std::uint64_t kWeight = 8;  // Of what is known already, and one more of what is new.
  std::map<RegionId, std::uint64_t> requests = parts_.store.TakeRequests();
  for (const auto& [id, a_second] : a_second_) requests.try_emplace(id, 0);
  // Scans and large values count as the plain requests that would take as long.
  for (const HotRange& range : hot) {
    const auto alike =
        static_cast<std::uint64_t>(range.processors * placement::kRequestsAProcessor) * kSeconds;
    requests[range.region] = std::max(requests[range.region], alike);
  }
  std::map<RegionId, std::uint32_t> busy;
  placement::RegionNumbers told;
  for (const auto& [id, count] : requests) {
    const std::optional<store::GateState> gate = parts_.store.Gate(id);
    if (!gate || !gate->is_leader || id < store::kFirstUserRegion) continue;
    const std::uint64_t before = a_second_[id];
    const auto smooth =
        static_cast<std::uint32_t>((before * (kWeight - 1) + count / kSeconds) / kWeight);
    if (smooth > 0) busy[id] = smooth;
    if (smooth > 0 || before > 0) told[id] = smooth;
  }
  a_second_ = std::move(busy);
  if (!told.empty()) parts_.placement.heartbeats().TellLoads(told);
}

std::vector<placement::NodeLoad> LoadWatch::History() const {
  MutexLock lock(mutex_);
  return {history_.begin(), history_.end()};
}

std::vector<HotRange> LoadWatch::Hot() const {
  MutexLock lock(mutex_);
  return hot_;
}

std::uint64_t P99Between(const Histogram::Snapshot& before, const Histogram::Snapshot& after,
                         const Buckets& buckets) {
  const std::uint64_t count = after.count - before.count;
  std::uint64_t above = count / 100;  // That may lie above.
  for (std::size_t i = after.counts.size(); count > 0 && i-- > 0;) {
    const std::uint64_t here = after.counts[i] - before.counts[i];
    if (here > above) return buckets.bounds[std::min(i, buckets.bounds.size() - 1)];
    above -= here;
  }
  return 0;
}

}  // namespace rutile::schedule
