#include "codec/clock_errors.h"

#include <algorithm>
#include <cstdlib>

#include "base/units.h"
#include "codec/fields.h"

namespace rutile::codec {

void Fields(auto& io, Is<ClockError> auto& error) {
  io(error.from_ms, error.to_ms, Fixed(error.ahead_ms), error.follows_jump);
}
void Fields(auto& io, Is<ClockErrors> auto& errors) {
  io(errors.periods, errors.is_held, Fixed(errors.ahead_of_writer_ms));
}

namespace {

constexpr std::uint8_t kClockErrorsFormat = 1;

void Widen(const ClockError& by, ClockError* period) {
  period->from_ms = std::min(period->from_ms, by.from_ms);
  period->to_ms = std::max(period->to_ms, by.to_ms);
  if (std::abs(by.ahead_ms) > std::abs(period->ahead_ms) + ClockErrors::kToleranceMs) {
    period->ahead_ms = by.ahead_ms;
  }
  period->follows_jump = period->follows_jump || by.follows_jump;
}

}  // namespace

ClockErrors ClockErrors::Decode(std::string_view bytes) {
  ClockErrors errors;
  if (!DecodeTagged(bytes, kClockErrorsFormat, errors)) return {};
  return errors;
}

std::string ClockErrors::Encode() const {
  return *this == ClockErrors() ? "" : EncodeTagged(kClockErrorsFormat, *this);
}

void ClockErrors::Observe(std::uint64_t wall_ms, std::int64_t ahead_ms, bool follows_jump) {
  const bool is_open = !periods.empty() && periods.back().to_ms == ClockError::kOpen;
  if (is_open && std::abs(ahead_ms) <= kToleranceMs / 2) periods.back().to_ms = wall_ms;
  if (std::abs(ahead_ms) <= kToleranceMs) return;
  // The error began within the last second. Timestamps that are behind also put new writes into the
  // states of earlier times.
  const auto before_ms = static_cast<std::uint64_t>(1000 + std::max<std::int64_t>(-ahead_ms, 0));
  const ClockError seen{.from_ms = wall_ms - std::min(wall_ms, before_ms),
                        .ahead_ms = ahead_ms,
                        .follows_jump = follows_jump};
  if (is_open) return Widen(seen, &periods.back());
  periods.push_back(seen);
  if (periods.size() <= kMaxPeriods) return;
  Widen(periods[0], &periods[1]);
  periods.erase(periods.begin());
}

std::string DescribeClockOffset(std::int64_t ahead_ms) {
  constexpr std::int64_t kMaxSeconds = Duration::max() / Seconds(1);
  return FormatDuration(Seconds(std::min((std::abs(ahead_ms / 500) + 1) / 2, kMaxSeconds))) +
         (ahead_ms > 0 ? " ahead of" : " behind");
}

}  // namespace rutile::codec
