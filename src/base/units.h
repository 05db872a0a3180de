#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/time.h"

// Sizes and durations as people write them, in the spellings of TiKV's configuration.
//
// Parsing is exact. It returns kInvalidArgument, with the text and the reason, if the unit is
// missing, unknown or of the wrong kind, or if the value is negative, overflows or would be
// rounded.
namespace rutile {

// Parses a size such as "512B", "256MB" or "1.5GiB" into bytes. As in TiKV, all units are powers of
// 1024, so "M", "MB" and "MiB" are the same.
Result<std::uint64_t> ParseSize(std::string_view text);

// Parses a duration such as "500ms", "1.5s", "1h30m" or "7d". The units are d, h, m, s, ms, us and
// ns, and must appear in that order.
Result<Duration> ParseDuration(std::string_view text);

// Formats a size in the largest unit that divides it, such as "256MiB". ParseSize() reverses this.
std::string FormatSize(std::uint64_t bytes);
// Formats a size with a binary unit and two or more digits, for example "3.4 GiB".
std::string FormatRoundedSize(std::uint64_t bytes);

// Formats a duration exactly, such as "1h30m" or "0s". ParseDuration() reverses this unless the
// duration is negative.
std::string FormatDuration(Duration duration);

}  // namespace rutile
