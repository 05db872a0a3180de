#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace CLI {
class App;
}

// Lets every size and duration flag take a value with a unit, such as 256MiB or 1h30m.
//
// A command declares such a flag as a plain number, with the unit at the end of its name: -bytes,
// -mib, -ms or -seconds. A value with a unit is converted to that number before the flag's own
// checks run, so commands, stored settings and older nodes see only numbers.
namespace rutile::cmd {

// The unit in which a flag counts.
struct FlagUnit {
  enum class Kind : std::uint8_t { kSize, kRate, kDuration };

  Kind kind = Kind::kSize;
  std::uint64_t amount = 1;  // In bytes, bytes per second or nanoseconds.
  std::string_view plural = {};
};

// Returns the unit of the numeric flag or setting `name`, or nothing if it has none. Here and
// below, names have no leading dashes.
std::optional<FlagUnit> UnitOfFlag(std::string_view name);

// Converts `text` to a number in `unit`. A number without a unit is returned unchanged. Returns
// kInvalidArgument if the value is negative or too large, or is a fraction that is not allowed.
Result<std::string> ToFlagNumber(const FlagUnit& unit, const std::string& text,
                                 bool allows_fraction = false);

// Formats `number`, which is in `unit`, so that "600000" milliseconds become "10m".
std::string FormatFlagNumber(const FlagUnit& unit, const std::string& number);

// Returns kInvalidArgument if `value` is a bare number and `alias`, under which the flag `name` was
// given, does not tell its unit. Otherwise `--timeout 5` would silently mean 5 milliseconds.
Status CheckUnitIsKnown(std::string_view name, std::string_view alias, const std::string& value);

// Makes the size and duration flags of `command` accept units, and gives each an alias without the
// unit: --gc-life for --gc-life-ms, and --region-size for --region-bytes.
void AddUnits(CLI::App& command);

}  // namespace rutile::cmd
