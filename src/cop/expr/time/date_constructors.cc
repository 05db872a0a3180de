// The functions that make a date or a TIME from numbers or from the clock, and UNIX_TIMESTAMP(),
// which is the inverse of one.
#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <string>

#include "cop/expr/signatures.h"
#include "cop/expr/time/conversions.h"
#include "cop/expr/time/date_format.h"
#include "cop/types/calendar.h"

namespace rutile::cop {
namespace {

// The last Unix time that MySQL converts: 3001-01-18 23:59:59 UTC.
constexpr Int kMaxUnixSeconds = 32'536'771'199;

// Returns the precision of a result that is not a date, so that its scale may be anything.
int FspOfScale(int scale) { return scale < 0 ? kMaxFsp : std::min(scale, kMaxFsp); }

std::optional<DateTime> FromDays(const Function& /*call*/, const Int& number) {
  // As in TiKV, only the low 32 bits count.
  return DateTime(DateOfDayNumber(number & UINT32_MAX), SqlType::kDate, 0);
}

std::optional<DateTime> MakeDate(const Function& /*call*/, const Int& year, const Int& day) {
  if (year < 0 || year > kMaxYear || day <= 0 || day > INT32_MAX) return std::nullopt;
  const Civil new_year{.year = static_cast<int>(WithCentury(year)), .month = 1, .day = 1};
  const Civil date = DateOfDayNumber(DayNumberOf(new_year) + day - 1);
  if (date.year == 0) return std::nullopt;
  return DateTime(date, SqlType::kDate, 0);
}

std::optional<Duration> MakeTime(const Function& call, const Int& hour, const Int& minute,
                                 const double& second) {
  if (minute < 0 || minute >= 60 || !(second > -1 && second < 60)) return std::nullopt;
  // As in TiKV, the fraction loses its sign, and is truncated to nanoseconds before it is rounded.
  const Duration fraction(static_cast<Int>(std::abs(second - std::trunc(second)) * 1e9));
  const auto hours =
      static_cast<Int>(std::clamp<Int128>(Widen(hour, call.argument_type(0)), -839, 839));
  const Duration length = Seconds((std::abs(hours) * 60 + minute) * 60 + static_cast<Int>(second)) +
                          RoundDuration(fraction, call.type().scale);
  return std::min(length, kMaxTime) * (hours < 0 ? -1 : 1);
}

std::optional<Civil> LocalTimeOfUnixTime(const Function& call, const Decimal& seconds) {
  if (seconds.is_negative() || seconds.ToInteger() > kMaxUnixSeconds) return std::nullopt;
  const Int128 instant = SecondsToMicros(seconds.Rounded(FspOfScale(call.type().scale)));
  return call.context().session().zone.At(static_cast<Int>(instant));
}

std::optional<DateTime> FromUnixTime(const Function& call, const Decimal& seconds) {
  const std::optional<Civil> time = LocalTimeOfUnixTime(call, seconds);
  if (!time) return std::nullopt;
  return DateTime(*time, SqlType::kDateTime, call.type().scale);
}

std::optional<StringRef> FormatUnixTime(const Function& call, const Decimal& seconds,
                                        const StringRef& format) {
  const std::optional<Civil> time = LocalTimeOfUnixTime(call, seconds);
  return time ? FormatDate(*time, format, call.context()) : std::nullopt;
}

// UNIX_TIMESTAMP() is 0 for any other time.
bool IsUnixTime(const std::optional<Int>& instant) {
  return instant && *instant >= kMicrosPerSecond && *instant / kMicrosPerSecond <= kMaxUnixSeconds;
}

std::optional<Int> UnixTimestampInt(const Function& call, const DateTime& time) {
  const std::optional<Int> instant = call.context().session().zone.NearestInstantOf(time.civil());
  return IsUnixTime(instant) ? *instant / kMicrosPerSecond : 0;
}

std::optional<Decimal> UnixTimestampDec(const Function& call, const DateTime& time) {
  const std::optional<Int> instant = call.context().session().zone.NearestInstantOf(time.civil());
  if (!IsUnixTime(instant)) return Decimal();
  return Decimal(*instant, kMaxFsp).Truncated(FspOfScale(call.type().scale));
}

// As in TiKV, the precision only hides digits. It does not round them.
std::optional<DateTime> SysDateWithFsp(const Function& call, const Int& fsp) {
  const Context& context = call.context();
  const Civil now = context.session().zone.At(static_cast<Int>(context.WallMillis() * 1000));
  return DateTime(now, SqlType::kDateTime, static_cast<int>(std::clamp<Int>(fsp, 0, kMaxFsp)));
}

std::optional<DateTime> SysDate(const Function& call) { return SysDateWithFsp(call, 0); }

}  // namespace

void AddDateConstructors(Signatures* all) {
  all->Add<Strict<FromDays>>(tipb::FromDays, "from_days");
  all->Add<Strict<MakeDate>>(tipb::MakeDate, "makedate");
  all->Add<Strict<MakeTime>>(tipb::MakeTime, "maketime");
  all->Add<Strict<FromUnixTime>>(tipb::FromUnixTime1Arg, "from_unixtime");
  all->Add<Strict<FormatUnixTime>>(tipb::FromUnixTime2Arg, "from_unixtime");
  all->Add<Strict<UnixTimestampInt>>(tipb::UnixTimestampInt, "unix_timestamp");
  all->Add<Strict<UnixTimestampDec>>(tipb::UnixTimestampDec, "unix_timestamp");
  all->Add<Strict<SysDateWithFsp>>(tipb::SysDateWithFsp, "sysdate");
  all->Add<Strict<SysDate>>(tipb::SysDateWithoutFsp, "sysdate");
}

}  // namespace rutile::cop
