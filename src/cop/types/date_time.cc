#include "cop/types/date_time.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>

namespace rutile::cop {
namespace {

constexpr std::uint64_t kDateTag = 0b1110;  // A DATE has this in place of the fsp and the type bit.

int UnitOfDigits(int fsp) {
  constexpr std::array kUnits = {1'000'000, 100'000, 10'000, 1'000, 100, 10, 1};
  return kUnits[static_cast<std::size_t>(fsp)];
}

int BitsAt(std::uint64_t bits, int shift, int width) {
  return static_cast<int>(bits >> shift & ((std::uint64_t{1} << width) - 1));
}

std::uint64_t Shifted(int field, int shift) { return static_cast<std::uint64_t>(field) << shift; }

std::string FormatTimeOfDay(const Civil& clock, int fsp) {
  std::array<char, 64> text = {};
  const int size = std::snprintf(text.data(), text.size(), "%02d:%02d:%02d.%06d", clock.hour,
                                 clock.minute, clock.second, clock.microsecond);
  return {text.data(), static_cast<std::size_t>(size - kMaxFsp + (fsp == 0 ? -1 : fsp))};
}

Decimal ClockNumber(Int128 date, const Civil& clock, int fsp) {
  const Int128 whole =
      date * 1'000'000 + Int128{clock.hour} * 10'000 + Int128{clock.minute} * 100 + clock.second;
  return Decimal((whole * kMicrosPerSecond + clock.microsecond) / UnitOfDigits(fsp), fsp);
}

std::chrono::year_month MonthOf(const Civil& civil) {
  return std::chrono::year(civil.year) / civil.month;
}

std::int64_t MicrosOfDay(const Civil& clock) {
  return ((clock.hour * std::int64_t{60} + clock.minute) * 60 + clock.second) * kMicrosPerSecond +
         clock.microsecond;
}

}  // namespace

Civil Civil::FromMicros(std::int64_t micros) {
  const std::chrono::sys_time<std::chrono::microseconds> time{std::chrono::microseconds(micros)};
  const std::chrono::sys_days midnight = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date(midnight);
  Civil civil = ClockOf(time - midnight);
  civil.year = static_cast<int>(date.year());
  civil.month = static_cast<int>(static_cast<unsigned>(date.month()));
  civil.day = static_cast<int>(static_cast<unsigned>(date.day()));
  return civil;
}

std::int64_t Civil::ToMicros() const {
  const std::chrono::sys_days first(MonthOf(*this) / 1);
  return (first.time_since_epoch().count() + day - 1) * kMicrosPerDay + MicrosOfDay(*this);
}

bool Civil::Exists() const {
  return (MonthOf(*this) / day).ok() && hour < 24 && minute < 60 && second < 60 &&
         microsecond < kMicrosPerSecond;
}

std::optional<Civil> Civil::Rounded(int fsp) const {
  const int unit = UnitOfDigits(fsp);
  Civil rounded = *this;
  rounded.microsecond = (microsecond + unit / 2) / unit * unit;
  if (rounded.microsecond < kMicrosPerSecond) return rounded;
  Civil carried = ClockOf(Microseconds(MicrosOfDay(rounded)));
  const bool has_next_day = day != 0 && (month == 0 || (MonthOf(*this) / day).ok());
  if (carried.hour >= 24 && !has_next_day) return std::nullopt;
  carried.year = year;
  carried.month = month;
  carried.day = day + carried.hour / 24;
  carried.hour %= 24;
  if (!has_zero_month_or_day()) return FromMicros(carried.ToMicros());
  return carried.day <= 31 ? std::optional(carried) : std::nullopt;
}

DateTime::DateTime(const Civil& civil, SqlType type, int fsp)
    : bits_(Shifted(civil.year, 50) | Shifted(civil.month, 46) | Shifted(civil.day, 41)) {
  if (type == SqlType::kDate) {
    bits_ |= kDateTag;
    return;
  }
  bits_ |= Shifted(civil.hour, 36) | Shifted(civil.minute, 30) | Shifted(civil.second, 24) |
           Shifted(civil.microsecond, 4) | Shifted(fsp, 1) | (type == SqlType::kTimestamp ? 1 : 0);
}

DateTime DateTime::Unpack(std::uint64_t packed, SqlType type, int fsp) {
  const int months = BitsAt(packed, 46, 17);
  return DateTime({.year = months / 13,
                   .month = months % 13,
                   .day = BitsAt(packed, 41, 5),
                   .hour = BitsAt(packed, 36, 5),
                   .minute = BitsAt(packed, 30, 6),
                   .second = BitsAt(packed, 24, 6),
                   .microsecond = BitsAt(packed, 0, 20)},
                  type, fsp);
}

std::uint64_t DateTime::Pack() const {
  const Civil at = civil();
  return Shifted(at.year * 13 + at.month, 46) | Shifted(at.day, 41) | Shifted(at.hour, 36) |
         Shifted(at.minute, 30) | Shifted(at.second, 24) | Shifted(at.microsecond, 0);
}

Duration DateTime::time_of_day() const { return Microseconds(MicrosOfDay(civil())); }

Civil DateTime::civil() const {
  return {.year = year(),
          .month = month(),
          .day = day(),
          .hour = BitsAt(bits_, 36, 5),
          .minute = BitsAt(bits_, 30, 6),
          .second = BitsAt(bits_, 24, 6),
          .microsecond = BitsAt(bits_, 4, 20)};
}

SqlType DateTime::type() const {
  if ((bits_ & 0b1111) == kDateTag) return SqlType::kDate;
  return (bits_ & 1) != 0 ? SqlType::kTimestamp : SqlType::kDateTime;
}

int DateTime::fsp() const { return type() == SqlType::kDate ? 0 : BitsAt(bits_, 1, 3); }

std::string DateTime::ToString() const {
  const Civil at = civil();
  std::array<char, 64> date = {};
  std::snprintf(date.data(), date.size(), "%04d-%02d-%02d", at.year, at.month, at.day);
  if (type() == SqlType::kDate) return date.data();
  return std::string(date.data()).append(" ").append(FormatTimeOfDay(at, fsp()));
}

Decimal DateTime::ToNumber() const {
  if (is_zero()) return {};
  const Civil at = civil();
  const int date = at.year * 10'000 + at.month * 100 + at.day;
  return type() == SqlType::kDate ? Decimal(date) : ClockNumber(date, at, fsp());
}

Civil ClockOf(Duration duration) {
  const std::int64_t micros = std::abs(ToMicroseconds(duration));
  const std::int64_t seconds = micros / kMicrosPerSecond;
  return {.hour = static_cast<int>(seconds / 3600),
          .minute = static_cast<int>(seconds / 60 % 60),
          .second = static_cast<int>(seconds % 60),
          .microsecond = static_cast<int>(micros % kMicrosPerSecond)};
}

Duration RoundDuration(Duration duration, int fsp) {
  const Duration unit = Microseconds(UnitOfDigits(fsp));
  const Duration bounded = std::clamp(duration, Duration::min() + unit, Duration::max() - unit);
  return (bounded + (bounded < Duration() ? -unit : unit) / 2) / unit * unit;
}

std::string DurationToString(Duration duration, int fsp) {
  return std::string(duration < Duration() ? "-" : "")
      .append(FormatTimeOfDay(ClockOf(duration), fsp));
}

Decimal DurationToNumber(Duration duration, int fsp) {
  const Decimal number = ClockNumber(0, ClockOf(duration), fsp);
  return duration < Duration() ? -number : number;
}

}  // namespace rutile::cop
