// DATE_FORMAT().
#include "cop/expr/time/date_format.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "base/utf8.h"
#include "cop/expr/signatures.h"
#include "cop/expr/time/conversions.h"
#include "cop/types/calendar.h"

namespace rutile::cop {
namespace {

constexpr std::array<std::string_view, 7> kWeekdayNames = {
    "Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"};

std::string_view OrdinalSuffix(int day) {
  constexpr std::array<std::string_view, 4> kSuffixes = {"th", "st", "nd", "rd"};
  return kSuffixes[day / 10 == 1 || day % 10 > 3 ? 0 : static_cast<std::size_t>(day % 10)];
}

// Expands a format for one time into a buffer. It keeps counting when the buffer is full, so that
// a caller can retry with the right size. Not thread-safe.
class DateFormatter {
 public:
  DateFormatter(const Civil& time, std::span<char> buffer) : time_(time), buffer_(buffer) {}

  // Returns the size of the whole result. Like TiDB, it replaces invalid UTF-8, and drops a '%'
  // that does not start a specifier.
  std::size_t Expand(std::string_view format) {
    while (!format.empty()) {
      const std::uint32_t character = ConsumeCharacter(&format);
      if (character != '%') {
        PutCharacter(character);
      } else if (!format.empty()) {
        PutSpecifier(ConsumeCharacter(&format));
      }
    }
    return size_;
  }

 private:
  void PutSpecifier(std::uint32_t specifier) {
    const int hour12 = (time_.hour + 11) % 12 + 1;
    switch (specifier) {
      case 'Y': return PutNumber(time_.year, 4);
      case 'y': return PutNumber(time_.year % 100, 2);
      case 'M': return Put(NameOfMonth(time_.month));
      case 'b': return Put(NameOfMonth(time_.month).substr(0, 3));
      case 'm': return PutNumber(time_.month, 2);
      case 'c': return PutNumber(time_.month, 1);
      case 'D': PutNumber(time_.day, 1); return Put(OrdinalSuffix(time_.day));
      case 'd': return PutNumber(time_.day, 2);
      case 'e': return PutNumber(time_.day, 1);
      case 'j': return PutNumber(DayOfYear(time_), 3);
      case 'W': return Put(weekday_name());
      case 'a': return Put(weekday_name().substr(0, 3));
      case 'w': return PutNumber(WeekdayOf(time_), 1);
      case 'U': return PutNumber(WeekOf(time_, 0).number, 2);
      case 'u': return PutNumber(WeekOf(time_, 1).number, 2);
      case 'V': return PutNumber(WeekOf(time_, 2).number, 2);
      case 'v': return PutNumber(WeekOf(time_, 3).number, 2);
      case 'X': return PutNumber(WeekOf(time_, 2).year, 4);
      case 'x': return PutNumber(WeekOf(time_, 3).year, 4);
      case 'H': return PutNumber(time_.hour, 2);
      case 'k': return PutNumber(time_.hour, 1);
      case 'h':
      case 'I': return PutNumber(hour12, 2);
      case 'l': return PutNumber(hour12, 1);
      case 'p': return Put(half_of_day());
      case 'i': return PutNumber(time_.minute, 2);
      case 'S':
      case 's': return PutNumber(time_.second, 2);
      case 'f': return PutNumber(time_.microsecond, kMaxFsp);
      case 'T': return PutClock(time_.hour);
      case 'r':
        PutClock(hour12);
        Put(" ");
        return Put(half_of_day());
      default: return PutCharacter(specifier);
    }
  }

  std::string_view weekday_name() const {
    return kWeekdayNames[static_cast<std::size_t>(WeekdayOf(time_))];
  }
  std::string_view half_of_day() const { return time_.hour < 12 ? "AM" : "PM"; }

  void PutClock(int hour) {
    PutNumber(hour, 2);
    for (const int field : {time_.minute, time_.second}) {
      Put(":");
      PutNumber(field, 2);
    }
  }

  // As in MySQL, the week-based year -1 is shown as an unsigned number.
  void PutNumber(int number, std::size_t width) {
    std::array<char, 10> digits = {};
    const char* end =
        std::to_chars(digits.begin(), digits.end(), static_cast<std::uint32_t>(number)).ptr;
    const std::string_view text(digits.data(), end);
    for (std::size_t i = text.size(); i < width; ++i) Put("0");
    Put(text);
  }

  void PutCharacter(std::uint32_t character) {
    std::array<char, kMaxCharacterBytes> bytes = {};
    Put({bytes.data(), WriteCharacter(character, bytes.data())});
  }

  void Put(std::string_view text) {
    if (size_ + text.size() <= buffer_.size()) std::ranges::copy(text, buffer_.data() + size_);
    size_ += text.size();
  }

  const Civil time_;
  const std::span<char> buffer_;
  std::size_t size_ = 0;
};

std::optional<StringRef> DateFormat(const Function& call, const DateTime& time,
                                    const StringRef& format) {
  if (time.has_zero_month_or_day()) return RejectDate(time, call.context());
  return FormatDate(time.civil(), format, call.context());
}

}  // namespace

std::optional<StringRef> FormatDate(const Civil& time, StringRef format, Context& context) {
  if (!context.CheckTimeAfter(format.size())) return std::nullopt;
  std::array<char, 64> usual = {};
  const std::size_t size = DateFormatter(time, usual).Expand(format);
  if (size <= usual.size()) return context.CopyString({usual.data(), size});
  const std::span<char> large = context.arena().Allocate(size);
  if (large.size() < size) return std::nullopt;
  return StringRef(large.data(), DateFormatter(time, large).Expand(format));
}

void AddDateFormat(Signatures* all) {
  all->Add<Strict<DateFormat>>(tipb::DateFormatSig, "date_format");
}

}  // namespace rutile::cop
