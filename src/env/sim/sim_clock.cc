#include "env/sim/sim_clock.h"

#include <algorithm>

#include "base/check.h"

namespace rutile::sim {
namespace {

constexpr std::int64_t kMillion = 1'000'000;

// Computes span * numerator / denominator without overflow. Floating point could give different
// results on different machines.
Duration Scale(Duration span, std::int64_t numerator, std::int64_t denominator) {
  const std::int64_t whole = span.count() / denominator;
  const std::int64_t remainder = span.count() % denominator;
  return Duration(whole * numerator + remainder * numerator / denominator);
}

}  // namespace

SimClock::SimClock(World& world, const Options& options)
    : world_(world), wall_offset_ms_(options.wall_offset_ms) {
  RUTILE_CHECK(options.drift_ppm > -kMillion);
  intervals_.push_back(
      {.from = world.Now(), .reading = Instant(options.start), .drift_ppm = options.drift_ppm});
}

Instant SimClock::ReadingAt(Duration moment) const {
  auto interval = intervals_.rbegin();
  while (moment < interval->from && interval + 1 != intervals_.rend()) ++interval;
  return interval->reading +
         Scale(moment - interval->from, kMillion + interval->drift_ppm, kMillion);
}

Instant SimClock::Now() const {
  latest_read_ = std::max(latest_read_, world_.Now());
  return ReadingAt(world_.Now());
}

std::uint64_t SimClock::WallMillis() const {
  if (stopped_wall_ms_) return *stopped_wall_ms_;
  const std::int64_t millis =
      static_cast<std::int64_t>(kWallStartMillis) + ToMilliseconds(world_.Now()) + wall_offset_ms_;
  return millis > 0 ? static_cast<std::uint64_t>(millis) : 0;
}

void SimClock::SetDrift(std::int64_t drift_ppm) {
  RUTILE_CHECK(drift_ppm > -kMillion);
  const Duration from = std::max({world_.Now(), latest_read_, intervals_.back().from});
  intervals_.push_back({.from = from, .reading = ReadingAt(from), .drift_ppm = drift_ppm});
}

Duration SimClock::ToWorldDuration(Duration span) const {
  return Scale(span, kMillion, kMillion + intervals_.back().drift_ppm);
}

}  // namespace rutile::sim
