#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::config {

// The values that a numeric setting or flag of `rutile serve` may have.
//
// `rutile config set` accepts only values inside the range. Flags, files and stored settings may
// date from a release that had no ranges, so for them a value outside is tolerated, with a warning,
// wherever a node can run with it.
struct SettingRange {
  // How a flag, file entry or stored value above `max` is handled.
  enum class Excess : std::uint8_t {
    kRejected,
    kLowered,  // The value would do harm, and `max` is used instead.
    kKept,
  };

  std::uint64_t min = 0;
  std::uint64_t max = 0;
  bool allows_zero = false;  // Zero turns the feature off, although it is below `min`.
  // If present, values from here up to `min` are tolerated. A node cannot run with less.
  std::optional<std::uint64_t> tolerated_min = {};
  Excess excess = Excess::kKept;
  std::string_view note = {};  // Explains the bounds in error messages.

  // Returns kInvalidArgument unless `text` is a number inside the range.
  Status Check(const std::string& text) const;
  // Returns the number to run with, or kInvalidArgument if `text` is not even tolerated.
  Result<std::uint64_t> Fit(const std::string& text) const;
};

// Reads a decimal number, or a hexadecimal one that starts with 0x. An overflow saturates.
std::optional<std::uint64_t> ParseNumber(const std::string& text);

}  // namespace rutile::config
