#include "base/units.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <limits>

#include "base/printable.h"
#include "base/trim.h"

namespace rutile {
namespace {

// Holds the product of a number and a unit, each of which has up to 64 bits.
__extension__ using WideAmount = unsigned __int128;

struct NamedUnit {
  std::string_view name = {};
  std::uint64_t amount = 0;  // In bytes or nanoseconds.
};

// Both tables are in descending order.
constexpr std::array<NamedUnit, 6> kSizeUnits = {{{"PiB", 1ULL << 50},
                                                  {"TiB", 1ULL << 40},
                                                  {"GiB", 1ULL << 30},
                                                  {"MiB", 1ULL << 20},
                                                  {"KiB", 1ULL << 10},
                                                  {"B", 1}}};
constexpr std::array<NamedUnit, 7> kDurationUnits = {{{"d", 86'400'000'000'000},
                                                      {"h", 3'600'000'000'000},
                                                      {"m", 60'000'000'000},
                                                      {"s", 1'000'000'000},
                                                      {"ms", 1'000'000},
                                                      {"us", 1'000},
                                                      {"ns", 1}}};

const NamedUnit* FindDurationUnit(std::string_view name) {
  const auto* found = std::ranges::find(kDurationUnits, name, &NamedUnit::name);
  return found == kDurationUnits.end() ? nullptr : found;
}

// Accepts "MiB", "MB" and "M" in any case, except for "m", which means minutes.
const NamedUnit* FindSizeUnit(std::string_view name) {
  if (name == "m") return nullptr;
  const auto matches = [name](std::string_view spelling) {
    const auto lower = [](unsigned char c) { return std::tolower(c); };
    return std::ranges::equal(name, spelling, {}, lower, lower);
  };
  for (const NamedUnit& unit : kSizeUnits) {
    const std::string prefix(unit.name.substr(0, 1));
    if (matches(unit.name) || matches(prefix)) return &unit;
    if (unit.amount > 1 && matches(prefix + "B")) return &unit;
  }
  return nullptr;
}

// Describes sizes or durations to ParseAmount().
struct Dimension {
  std::string_view name = {};
  std::string_view examples = {};
  std::string_view smallest_unit = {};
  std::uint64_t max = 0;
  const NamedUnit* (*find_unit)(std::string_view) = nullptr;
  bool allows_sums = false;  // Whether terms add up, as in "1h30m".
};

constexpr Dimension kSizeDimension = {.name = "size",
                                      .examples = "512KiB, 256MiB or 1.5GiB",
                                      .smallest_unit = "bytes",
                                      .max = std::numeric_limits<std::uint64_t>::max(),
                                      .find_unit = FindSizeUnit};
constexpr Dimension kDurationDimension = {.name = "duration",
                                          .examples = "500ms, 10s, 1h30m or 7d",
                                          .smallest_unit = "nanoseconds",
                                          .max = Duration::max().count(),
                                          .find_unit = FindDurationUnit,
                                          .allows_sums = true};

constexpr std::string_view kNumberCharacters = "0123456789.";

// Removes the first `count` characters of `text`, or all of them, and returns them.
std::string_view TakePrefix(std::string_view* text, std::size_t count) {
  const std::string_view prefix = text->substr(0, count);
  text->remove_prefix(prefix.size());
  return prefix;
}

// Multiplies `number`, which consists of digits and points, by `unit`.
Result<WideAmount> ScaleDecimal(std::string_view number, std::uint64_t unit,
                                const Dimension& dimension) {
  constexpr WideAmount kMax = std::numeric_limits<std::uint64_t>::max();
  const auto points = static_cast<std::size_t>(std::ranges::count(number, '.'));
  if (points > 1 || points == number.size()) {
    return Status(Code::kInvalidArgument, "expected a number before the unit");
  }
  WideAmount digits = 0;
  WideAmount divisor = 1;
  bool is_fraction = false;
  for (const char c : number) {
    if (c == '.') {
      is_fraction = true;
      continue;
    }
    digits = digits * 10 + static_cast<unsigned>(c - '0');
    if (is_fraction) divisor *= 10;
    if (digits > kMax || divisor > kMax) {
      return Status(Code::kInvalidArgument,
                    is_fraction ? "it has too many digits" : "it is too large");
    }
  }
  if (digits * unit % divisor == 0) return digits * unit / divisor;
  return Status(Code::kInvalidArgument,
                "it is not a whole number of " + std::string(dimension.smallest_unit));
}

// Adds up the terms of `text`. An error has only the reason.
Result<std::uint64_t> SumTerms(std::string_view text, const Dimension& dimension,
                               const Dimension& other) {
  const auto reject = [](const std::string& why) { return Status(Code::kInvalidArgument, why); };
  if (text.starts_with('-')) return reject("it is negative");
  WideAmount sum = 0;
  const NamedUnit* previous = nullptr;
  do {
    const std::string_view number = TakePrefix(&text, text.find_first_not_of(kNumberCharacters));
    if (number.empty()) return reject("it does not start with a number");
    const std::string_view name = Trim(TakePrefix(&text, text.find_first_of(kNumberCharacters)));
    if (name.empty()) return reject("a unit is missing");
    const NamedUnit* unit = dimension.find_unit(name);
    if (unit == nullptr) {
      return reject(
          "'" + Printable(name) + "' is " +
          (other.find_unit(name) ? "a unit of " + std::string(other.name) : "not a unit"));
    }
    if (!text.empty() && !dimension.allows_sums) return reject("it continues after the unit");
    if (previous != nullptr && unit->amount >= previous->amount) {
      return reject("the units must go from the largest to the smallest");
    }
    previous = unit;
    RUTILE_ASSIGN_OR_RETURN(const WideAmount term, ScaleDecimal(number, unit->amount, dimension));
    sum += term;
    if (sum > dimension.max) return reject("it is too large");
  } while (!text.empty());
  return static_cast<std::uint64_t>(sum);
}

Result<std::uint64_t> ParseAmount(std::string_view text, const Dimension& dimension,
                                  const Dimension& other) {
  Result<std::uint64_t> sum = SumTerms(Trim(text), dimension, other);
  if (sum.ok()) return sum;
  std::string message = "'" + Printable(text) + "' is not a valid ";
  message.append(dimension.name).append(": ").append(sum.status().message());
  message.append("; write it like ").append(dimension.examples);
  return Status(Code::kInvalidArgument, message);
}

}  // namespace

Result<std::uint64_t> ParseSize(std::string_view text) {
  return ParseAmount(text, kSizeDimension, kDurationDimension);
}

Result<Duration> ParseDuration(std::string_view text) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t nanoseconds,
                          ParseAmount(text, kDurationDimension, kSizeDimension));
  return Duration(static_cast<Duration::rep>(nanoseconds));
}

std::string FormatSize(std::uint64_t bytes) {
  for (const NamedUnit& unit : kSizeUnits) {
    if (bytes >= unit.amount && bytes % unit.amount == 0) {
      return std::to_string(bytes / unit.amount).append(unit.name);
    }
  }
  return "0B";
}

std::string FormatRoundedSize(std::uint64_t bytes) {
  constexpr std::array kNames = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
  auto amount = static_cast<double>(bytes);
  std::size_t unit = 0;
  while (amount >= 1024 && unit + 1 < kNames.size()) {
    amount /= 1024;
    ++unit;
  }
  std::array<char, 32> text = {};
  const auto end = std::to_chars(text.begin(), text.end(), amount, std::chars_format::fixed,
                                 amount < 10 && unit > 0 ? 1 : 0);
  return std::string(text.data(), end.ptr) + " " + kNames[unit];
}

std::string FormatDuration(Duration duration) {
  if (duration == Duration::zero()) return "0s";
  const bool is_negative = duration < Duration::zero();
  auto rest = static_cast<std::uint64_t>(duration.count());
  if (is_negative) rest = 0 - rest;
  std::string text = is_negative ? "-" : "";
  for (const NamedUnit& unit : kDurationUnits) {
    if (rest >= unit.amount) text.append(std::to_string(rest / unit.amount)).append(unit.name);
    rest %= unit.amount;
  }
  return text;
}

}  // namespace rutile
