#include "cmd/flag_units.h"

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>

#include "base/printable.h"
#include "base/units.h"
#include "cmd/options.h"

namespace rutile::cmd {
namespace {

constexpr FlagUnit kSecondsUnit = {FlagUnit::Kind::kDuration, 1'000'000'000, "seconds"};

struct UnitSuffix {
  std::string_view suffix = {};
  std::string_view alias_suffix = {};
  FlagUnit unit = {};
};

constexpr std::array<UnitSuffix, 4> kUnitSuffixes = {{
    {"-bytes", "-size", {FlagUnit::Kind::kSize, 1, "bytes"}},
    {"-mib", "", {FlagUnit::Kind::kRate, 1 << 20, "MiB per second"}},
    {"-ms", "", {FlagUnit::Kind::kDuration, 1'000'000, "milliseconds"}},
    {"-seconds", "", kSecondsUnit},
}};

// These flags count seconds although their names do not say so.
constexpr std::array<std::string_view, 6> kFlagsInSeconds = {"duration", "html-for", "html-from",
                                                             "time",     "ttl",      "warmup"};

const UnitSuffix* FindUnitSuffix(std::string_view name) {
  const auto* found = std::ranges::find_if(
      kUnitSuffixes, [name](const UnitSuffix& one) { return name.ends_with(one.suffix); });
  return found == kUnitSuffixes.end() ? nullptr : found;
}

// Reads a number without a unit, in any notation that the option parser accepts.
std::optional<double> ParseBareNumber(const std::string& text) {
  char* end = nullptr;
  const double number = std::strtod(text.c_str(), &end);
  if (text.empty() || *end != '\0' || std::isnan(number)) return std::nullopt;
  return number;
}

// Returns the bytes, bytes per second or nanoseconds that `text` stands for.
Result<std::uint64_t> ParseWithUnit(FlagUnit::Kind kind, std::string_view text) {
  if (kind == FlagUnit::Kind::kDuration) {
    RUTILE_ASSIGN_OR_RETURN(const Duration duration, ParseDuration(text));
    return static_cast<std::uint64_t>(duration.count());
  }
  if (kind == FlagUnit::Kind::kRate && text.ends_with("/s")) text.remove_suffix(2);
  return ParseSize(text);
}

// Returns whether `number` of `unit` fits into a Duration, or into 64 bits for a size.
bool FitsIn64Bits(const FlagUnit& unit, double number) {
  const double limit = unit.kind == FlagUnit::Kind::kDuration ? 0x1p63 : 0x1p64;
  return number * static_cast<double>(unit.amount) < limit;
}

}  // namespace

std::optional<FlagUnit> UnitOfFlag(std::string_view name) {
  if (const UnitSuffix* found = FindUnitSuffix(name)) return found->unit;
  if (std::ranges::count(kFlagsInSeconds, name) > 0) return kSecondsUnit;
  return std::nullopt;
}

Result<std::string> ToFlagNumber(const FlagUnit& unit, const std::string& text,
                                 bool allows_fraction) {
  const auto reject = [&text](const std::string& why) {
    return Status(Code::kInvalidArgument, "'" + Printable(text) + "' " + why);
  };
  if (const std::optional<double> bare = ParseBareNumber(text)) {
    if (*bare < 0) return reject("is negative");
    // Sizes are exempt because the ranges of settings lower or tolerate excessive ones.
    const bool is_size = unit.kind == FlagUnit::Kind::kSize;
    if (!is_size && !FitsIn64Bits(unit, *bare)) return reject("is too large");
    return text;
  }
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t amount, ParseWithUnit(unit.kind, text));
  if (amount % unit.amount == 0) return std::to_string(amount / unit.amount);
  if (!allows_fraction) return reject("is not a whole number of " + std::string(unit.plural));
  return fmt::format("{}", static_cast<double>(amount) / static_cast<double>(unit.amount));
}

std::string FormatFlagNumber(const FlagUnit& unit, const std::string& number) {
  const std::optional<double> bare = ParseBareNumber(number);
  if (!bare || *bare <= 0 || !FitsIn64Bits(unit, *bare)) return number;
  const auto amount =
      static_cast<std::uint64_t>(std::round(*bare * static_cast<double>(unit.amount)));
  switch (unit.kind) {
    case FlagUnit::Kind::kSize: return FormatSize(amount);
    case FlagUnit::Kind::kRate: return FormatSize(amount) + "/s";
    case FlagUnit::Kind::kDuration:
      return FormatDuration(Duration(static_cast<Duration::rep>(amount)));
  }
  RUTILE_UNREACHABLE();
}

Status CheckUnitIsKnown(std::string_view name, std::string_view alias, const std::string& value) {
  const std::optional<FlagUnit> unit = UnitOfFlag(name);
  // A bare size is in bytes under any name, and zero is the same in every unit.
  if (!unit || unit->kind == FlagUnit::Kind::kSize || UnitOfFlag(alias)) return {};
  if (ParseBareNumber(value).value_or(0) <= 0) return {};
  return Status(
      Code::kInvalidArgument,
      fmt::format("--{0} {1}: add a unit, as in {1}{2}, or use --{3}", alias, Printable(value),
                  unit->kind == FlagUnit::Kind::kRate ? "MiB" : "s", name));
}

void AddUnits(CLI::App& command) {
  for (CLI::Option* option : command.get_options()) {
    const std::string name = option->get_single_name();
    const std::optional<FlagUnit> unit = UnitOfFlag(name);
    if (!unit || !TakesNumber(*option)) continue;
    const bool allows_fraction = option->get_type_name().starts_with("FLOAT");
    const auto convert = [unit = *unit, allows_fraction](std::string& text) {
      if (text.empty()) return std::string();  // Another check explains this mistake better.
      const Result<std::string> number = ToFlagNumber(unit, text, allows_fraction);
      if (number.ok()) text = number.value();
      return std::string(number.status().message());
    };
    option->transform(CLI::Validator(convert, std::string()));
    if (const UnitSuffix* found = FindUnitSuffix(name)) {
      AddAlias(command, name,
               name.substr(0, name.size() - found->suffix.size()).append(found->alias_suffix));
    }
  }
}

}  // namespace rutile::cmd
