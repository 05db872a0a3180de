#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::placement {

// The cluster-wide settings that administrators have made. Placement stores them without
// interpreting them.
struct Settings {
  std::uint64_t revision = 0;  // Increases by one with each change.
  std::map<std::string, std::string, std::less<>> values = {};

  std::optional<std::string> Find(std::string_view name) const {
    const auto found = values.find(name);
    return found == values.end() ? std::nullopt : std::optional(found->second);
  }
  friend bool operator==(const Settings&, const Settings&) = default;
};

// docs/internals/formats/placement.md gives the encoding.
std::string EncodeSettings(const Settings& settings);
Result<Settings> DecodeSettings(std::string_view bytes);

}  // namespace rutile::placement
