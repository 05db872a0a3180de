#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::server {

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
  // The value to run with. `warning` is empty if the given value was inside the range.
  struct Fitted {
    std::string value = {};
    std::string warning = {};
  };

  std::string_view name = {};
  std::uint64_t min = 0;
  std::uint64_t max = 0;
  bool allows_zero = false;  // Zero turns the feature off, although it is below `min`.
  // If present, values from here up to `min` are tolerated. A node cannot run with less.
  std::optional<std::uint64_t> tolerated_min = {};
  Excess excess = Excess::kKept;
  std::string_view note = {};  // Explains the bounds in error messages.

  // Returns a string such as "0 or 100 to 60000".
  std::string ToString() const;
  // Returns kInvalidArgument unless `text` is a number inside the range.
  Status Check(const std::string& text) const;
  // Returns kInvalidArgument if `text` is not even tolerated.
  Result<Fitted> Fit(const std::string& text) const;
};

// Returns the range of the setting `name` on a machine with `memory_bytes`, or nothing if the
// setting is not numeric.
std::optional<SettingRange> FindSettingRange(std::string_view name, std::uint64_t memory_bytes);

}  // namespace rutile::server
