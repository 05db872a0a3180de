#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/time.h"
#include "env/env.h"
#include "env/sim/world.h"

namespace rutile::sim {

// The clocks of one simulated machine, which may disagree with those of other machines. The
// monotonic clock has its own start value and rate. The wall clock has an offset, and can jump or
// stop.
//
// Not thread-safe: it is used on the thread that runs the world.
class SimClock final : public Clock {
 public:
  struct Options {
    Duration start = Seconds(1000);  // The monotonic clock's value when it is created.
    // How fast the clock runs, in parts per million; negative means slow. It must exceed
    // -1,000,000.
    std::int64_t drift_ppm = 0;
    std::int64_t wall_offset_ms = 0;
  };
  // The wall time at which a world starts: 2026-01-01 00:00:00 UTC.
  static constexpr std::uint64_t kWallStartMillis = 1'767'225'600'000;

  explicit SimClock(World& world) : SimClock(world, Options()) {}
  SimClock(World& world, const Options& options);

  Instant Now() const override;
  std::uint64_t WallMillis() const override;

  // Changes the rate without a jump of the monotonic clock. The change takes effect now, or at the
  // latest time at which the clock has been read if that is later.
  void SetDrift(std::int64_t drift_ppm);
  // Moves the wall clock forward or backward.
  void JumpWall(std::int64_t by_ms) { wall_offset_ms_ += by_ms; }
  // Stops the wall clock. When it resumes, it jumps to the time that it would otherwise show.
  void StopWallClock() { stopped_wall_ms_ = WallMillis(); }
  void ResumeWallClock() { stopped_wall_ms_.reset(); }

  // Converts a duration on this clock to world time, at the current rate.
  Duration ToWorldDuration(Duration span) const;

 private:
  // An interval of world time, starting at `from`, in which the clock has a constant rate.
  struct RateInterval {
    Duration from = {};
    Instant reading = {};  // The clock's value at `from`.
    std::int64_t drift_ppm = 0;
  };

  Instant ReadingAt(Duration moment) const;

  World& world_;
  std::vector<RateInterval> intervals_;  // They are sorted by `from`.
  std::int64_t wall_offset_ms_;
  std::optional<std::uint64_t> stopped_wall_ms_;
  // The latest world time at which the clock was read. It can be in the world's future, because an
  // event may consume time before it reads the clock.
  mutable Duration latest_read_ = {};
};

}  // namespace rutile::sim
