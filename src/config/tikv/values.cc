#include "config/tikv/values.h"

#include <algorithm>
#include <cstdlib>

#include "base/printable.h"
#include "base/text.h"
#include "base/trim.h"
#include "base/units.h"

namespace rutile::config {
namespace {

// Returns zero unless the setting is a duration.
Duration DurationUnitOf(const Setting& setting) {
  if (setting.name.ends_with("-ms")) return Milliseconds(1);
  return setting.name.ends_with("-seconds") ? Seconds(1) : Duration::zero();
}

}  // namespace

Result<std::uint64_t> ParseTikvSize(std::string_view text) {
  text = Trim(text);
  if (const auto bytes = ParseInteger<std::uint64_t>(text)) return *bytes;
  const std::string number(text.substr(0, text.find_first_not_of("0123456789.eE+")));
  const std::string unit(Trim(text.substr(number.size())));
  char* end = nullptr;
  const double count = std::strtod(number.c_str(), &end);
  if (unit == "%" || (unit.empty() && count > 0 && count <= 1)) {
    return Status(Code::kInvalidArgument,
                  "it is a share of the memory, and Rutile takes only a size");
  }
  const Result<std::uint64_t> scale = ParseSize("1" + (unit.empty() ? "B" : unit));
  if (number.empty() || *end != '\0' || !scale.ok()) return ParseSize(text);
  const double bytes = count * static_cast<double>(scale.value());
  if (bytes >= 0x1p63) return Status(Code::kInvalidArgument, "it is too large");
  return static_cast<std::uint64_t>(bytes);
}

Result<std::string> ToSettingText(const Setting& setting, std::string_view text) {
  if (setting.name.ends_with("-bytes")) {
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t bytes, ParseTikvSize(text));
    return std::to_string(bytes);
  }
  if (const Duration unit = DurationUnitOf(setting); unit != Duration::zero()) {
    RUTILE_ASSIGN_OR_RETURN(const Duration time, ParseDuration(text == "0" ? "0s" : text));
    const auto count = time / unit + (time % unit == Duration::zero() ? 0 : 1);
    // In TiKV and PD, zero means "at once", whereas Rutile's zero would mean "never".
    return std::to_string(std::max<Duration::rep>(count, 1));
  }
  constexpr std::size_t kMaxValueBytes = 4096;
  if (!CheckPrintable("", text, kMaxValueBytes).ok()) {
    return Status(Code::kInvalidArgument, "it is too long, or has a control character");
  }
  return std::string(text);
}

std::string WithUnit(const Setting& setting, const std::string& text) {
  const auto number = ParseInteger<std::uint64_t>(text);
  if (!number) return text;
  if (setting.name.ends_with("-bytes")) return FormatSize(*number);
  const Duration unit = DurationUnitOf(setting);
  if (unit == Duration::zero()) return text;
  return FormatDuration(static_cast<Duration::rep>(*number) * unit);
}

std::string ToLogLevel(std::string_view level) {
  std::string word = AsciiLower(level);
  if (word == "trace") return "debug";
  if (word == "warning") return "warn";
  for (const std::string_view highest : {"critical", "fatal", "panic", "dpanic"}) {
    if (word == highest) return "error";
  }
  return word;
}

bool LooksLikeKeyMaterial(std::string_view text) {
  constexpr std::size_t kShortestKeyDigits = 32;
  text = Trim(text);
  if (text.find("-----") != std::string_view::npos) return true;
  if (text.size() < kShortestKeyDigits) return false;
  // Hexadecimal digits have no slash. Base64 may have one, but then also its padding.
  return text.find_first_of("./") == std::string_view::npos || text.ends_with('=');
}

}  // namespace rutile::config
