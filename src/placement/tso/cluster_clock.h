#pragma once

#include <atomic>
#include <cstdint>
#include <limits>

#include "base/time.h"
#include "env/env.h"

namespace rutile::placement {

// The cluster's time as this node has it: what times to live, timestamps and leases are counted by.
//
// It goes on at the speed of a clock that cannot jump, whoever leads placement and whatever the
// wall clocks say meanwhile. The leader's time is the cluster's. A node takes its own wall clock
// for it when it starts, and the leader's time as soon as it hears it; so a new leader goes on
// where the last one was. A leader nears the wall clocks slowly (Near).
//
// Safe from any thread.
class ClusterClock final : public Clock {
 public:
  // What one call of Near or Follow may change at most. Forward by no more than good clocks differ,
  // since a time to live must last as long as was said; back by a twentieth of the second between
  // two calls, so that time never stands still.
  static constexpr std::int64_t kForwardMs = 1;
  static constexpr std::int64_t kBackMs = 50;
  // Who is further away than this from the leader's time takes it at once; but back only if all
  // that it has heard of it for so long said the same. A message that was long on its way does not
  // differ from one of a leader that is behind. A node that starts has no time of its own yet.
  static constexpr std::int64_t kStepMs = 1000;
  static constexpr std::int64_t kDoubtMs = 30'000;

  // `machine` goes on while the machine sleeps, and outlives the object.
  explicit ClusterClock(const Clock& machine);

  Instant Now() const override { return machine_.Now(); }
  // Milliseconds since the Unix epoch.
  std::uint64_t WallMillis() const override;
  std::uint64_t MachineWallMillis() const { return machine_.WallMillis(); }

  // It is `ms` or later, as something proves that was stored.
  void AtLeast(std::uint64_t ms);
  // It was `leader_ms` for placement's leader when it sent what has just come in.
  void Follow(std::uint64_t leader_ms);
  // By the wall clocks it is `wall_ms`. For the leader, once a second.
  void Near(std::uint64_t wall_ms);

 private:
  std::int64_t Elapsed() const;
  // How far `ms` is ahead of the time that is shown.
  std::int64_t Ahead(std::uint64_t ms) const;

  static constexpr std::int64_t kNotBehind = std::numeric_limits<std::int64_t>::max();
  static constexpr std::int64_t kFromTheStart = std::numeric_limits<std::int64_t>::min() / 2;

  const Clock& machine_;
  // Between a clock that cannot jump and the cluster's time.
  std::atomic<std::int64_t> offset_ms_;
  // Since when, by Elapsed(), the leader has seemed to be behind by more than a step.
  std::atomic<std::int64_t> behind_since_ms_ = kFromTheStart;
};

}  // namespace rutile::placement
