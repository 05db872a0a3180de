#include "sim/workloads/time_workload.h"

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "base/diagnostics/probe.h"
#include "client/txn_error.h"

namespace rutile::sim {
namespace {

constexpr Duration kClusterTimeTolerance = Seconds(15);
// Each placement leader continues after the timestamps that the previous one had reserved.
constexpr Duration kTimestampTolerance = Seconds(60);

Duration SinceEpoch(std::uint64_t ms) { return Milliseconds(static_cast<std::int64_t>(ms)); }

}  // namespace

TimeWorkload::TimeWorkload(World& world, Cluster& cluster,
                           const std::set<std::size_t>& wrong_clocks)
    : world_(world),
      cluster_(cluster),
      wrong_clocks_(wrong_clocks),
      random_(world.NewRandom()),
      network_(world, cluster, Milliseconds(1)),
      client_({.endpoints = network_.Endpoints(0),
               .timeout = Seconds(2),
               .attempt_timeout = Seconds(1),
               .repeat_writes = false,
               .follower_reads = true},
              network_.Connector([](StoreId) {}), network_.clock(), network_.executor()),
      earliest_(SinceEpoch(network_.clock().WallMillis())),
      latest_(earliest_),
      polled_at_(cluster.size()) {
  for (std::size_t i = 0; i < cluster.size(); ++i) polled_at_[i] = cluster.machine(i).clock().Now();
}

void TimeWorkload::Start() {
  Poll();
  ScheduleCall();
}

void TimeWorkload::Poll() {
  world_.After(Milliseconds(100), [this] { Poll(); });
  Duration slowest = Duration::max(), fastest = {};
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    const Instant now = cluster_.machine(i).clock().Now();
    const Duration passed = now - std::exchange(polled_at_[i], now);
    slowest = std::min(slowest, passed);
    fastest = std::max(fastest, passed);
  }
  earliest_ += slowest;
  latest_ += fastest;
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (wrong_clocks_.contains(i)) continue;
    const Duration wall = SinceEpoch(cluster_.machine(i).clock().WallMillis());
    earliest_ = std::min(earliest_, wall);
    latest_ = std::max(latest_, wall);
  }
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    const Clock& clock = cluster_.node(i)->cluster_clock();
    if (clock.IsWallTimeKnown())
      CheckNotAhead(i, "cluster time", clock.WallMillis(), kClusterTimeTolerance);
    const auto state = cluster_.node(i)->placement().View();
    CheckNotAhead(i, "timestamp limit", state->timestamp_bound_ms, kTimestampTolerance);
    CheckNotAhead(i, "GC safe point", state->gc_safe_point >> client::kTimestampCountBits,
                  kTimestampTolerance);
  }
}

void TimeWorkload::CheckNotAhead(std::size_t node, std::string_view what, std::uint64_t ms,
                                 Duration tolerance) {
  const Duration ahead = SinceEpoch(ms) - latest_;
  if (ahead <= tolerance) return;
  Report(fmt::format("the {} of node {} is {:.0f} s ahead", what, node + 1, ToSeconds(ahead)));
}

void TimeWorkload::CheckCaughtUp() {
  const placement::Placement* const leader = cluster_.AnyPlacement();
  if (leader == nullptr || !leader->IsLeader()) return;
  const Clock& clock = cluster_.node(leader->self().value() - 1)->cluster_clock();
  const Duration behind = earliest_ - SinceEpoch(clock.WallMillis());
  if (behind <= kTimestampTolerance) return;
  Report(fmt::format("the cluster time stays {:.0f} s behind", ToSeconds(behind)));
}

void TimeWorkload::ScheduleCall() {
  world_.After(Milliseconds(static_cast<std::int64_t>(random_.Below(400))), [this] {
    if (stopped_) return;
    keys_.empty() || random_.OneIn(6) ? Write() : Read(keys_[random_.Below(keys_.size())]);
  });
}

void TimeWorkload::Write() {
  const std::uint32_t ttl = 4U << random_.Below(10);
  // No change feed consumer watches these keys.
  const std::string key = fmt::format("expiring-{}", ++writes_);
  client_.Put(key, "v", ttl, [this, key, ttl, began = earliest_](const Status& status) {
    if (status.ok()) keys_.push_back({key, began + Seconds(ttl), latest_ + Seconds(ttl)});
    ScheduleCall();
  });
}

void TimeWorkload::Read(const ExpiringKey& written) {
  client_.Get(written.key,
              [this, written, began = earliest_](const Result<std::optional<std::string>>& found) {
                ScheduleCall();
                if (!found.ok()) return;
                ++reads_;
                const bool has_expired = !found.value();
                RUTILE_SOMETIMES(has_expired, "sim: a key with a TTL expires");
                if (has_expired && written.earliest - latest_ > kClusterTimeTolerance) {
                  Report(fmt::format("{} has expired {:.0f} s early", written.key,
                                     ToSeconds(written.earliest - latest_)));
                } else if (!has_expired && began - written.latest > kTimestampTolerance) {
                  Report(fmt::format("{} has outlived its TTL by {:.0f} s", written.key,
                                     ToSeconds(began - written.latest)));
                }
              });
}

void TimeWorkload::Report(const std::string& what) {
  if (!problems_.empty()) return;
  problems_.push_back(fmt::format("at {:.6f} s: time: {}", ToSeconds(world_.Now()), what));
}

}  // namespace rutile::sim
