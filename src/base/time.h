#pragma once

#include <chrono>
#include <cstdint>

namespace rutile {

// A span of time, in nanoseconds.
using Duration = std::chrono::nanoseconds;

// The tag of the monotonic clock. It has no now(): all code must get the time from the Clock
// interface in env/, so that the simulator controls it.
struct MonotonicClock {
  using rep = Duration::rep;
  using period = Duration::period;
  using duration = Duration;
  static constexpr bool is_steady = true;
};

// A point on the monotonic clock of this process. It is meaningful only relative to another Instant
// of the same process, so it must never be sent or stored.
using Instant = std::chrono::time_point<MonotonicClock, Duration>;

// The longest duration that the conversions below return. It can still be added to an Instant.
constexpr Duration kMaxDuration = std::chrono::years(280);

// Returns `count` units, or at most kMaxDuration in either direction. Counts often come from
// clients, which send the largest integer to mean "no limit".
constexpr Duration SaturatingDuration(std::int64_t count, Duration unit) {
  const std::int64_t max = kMaxDuration / unit;
  if (count > max) return kMaxDuration;
  return count < -max ? -kMaxDuration : count * unit;
}

constexpr Duration Milliseconds(std::int64_t count) {
  return SaturatingDuration(count, std::chrono::milliseconds(1));
}
constexpr Duration Microseconds(std::int64_t count) {
  return SaturatingDuration(count, std::chrono::microseconds(1));
}
constexpr Duration Seconds(std::int64_t count) {
  return SaturatingDuration(count, std::chrono::seconds(1));
}
constexpr std::int64_t ToMilliseconds(Duration duration) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
}
constexpr std::int64_t ToMicroseconds(Duration duration) {
  return std::chrono::duration_cast<std::chrono::microseconds>(duration).count();
}
constexpr double ToSeconds(Duration duration) {
  return std::chrono::duration<double>(duration).count();
}

}  // namespace rutile
