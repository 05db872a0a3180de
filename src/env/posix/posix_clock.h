#pragma once

#include <cstdint>

#include "base/time.h"
#include "env/env.h"

namespace rutile::posix {

// A clock based on CLOCK_MONOTONIC and CLOCK_REALTIME. Like the system's timers, Now() stops while
// the machine is suspended. Use it for timed waits and for measurements.
class PosixClock final : public Clock {
 public:
  Instant Now() const override;
  std::uint64_t WallMillis() const override;
};

// Like PosixClock, but based on CLOCK_BOOTTIME, which keeps running while the machine is suspended.
// Use it for durations that other machines measure too, such as leases, TTLs and deadlines. Its
// instants are not comparable with those of PosixClock.
class BootClock final : public Clock {
 public:
  Instant Now() const override;
  std::uint64_t WallMillis() const override { return PosixClock().WallMillis(); }
};

// Returns a seed from the kernel's random source.
std::uint64_t RandomSeed();

}  // namespace rutile::posix
