#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "config/setting.h"

// Converts values from the notation of TiKV and PD. All errors are kInvalidArgument.
namespace rutile::config {

// Parses a size as TiKV does: a bare number counts bytes, and a fraction of a byte is dropped.
Result<std::uint64_t> ParseTikvSize(std::string_view text);

// Returns the text that Setting::Set() takes for `text`. A duration is rounded up to the setting's
// unit.
Result<std::string> ToSettingText(const Setting& setting, std::string_view text);

// Returns the result of ToSettingText() with a unit, if the setting has one.
std::string WithUnit(const Setting& setting, const std::string& text);

// Returns Rutile's log level that is closest to `level`. An unknown one is returned in lowercase.
std::string ToLogLevel(std::string_view level);

// Returns whether `text` looks like a key itself, rather than the path of a file.
bool LooksLikeKeyMaterial(std::string_view text);

}  // namespace rutile::config
