#include "config/setting_range.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>

namespace rutile::config {

std::optional<std::uint64_t> ParseNumber(const std::string& text) {
  if (text.empty() || text.find('-') != std::string::npos) return std::nullopt;
  const int base = text.find_first_of("xX") == std::string::npos ? 10 : 16;
  char* end = nullptr;
  const std::uint64_t number = std::strtoull(text.c_str(), &end, base);
  return end == text.c_str() + text.size() ? std::optional(number) : std::nullopt;
}

Status SettingRange::Check(const std::string& text) const {
  const std::optional<std::uint64_t> number = ParseNumber(text);
  if (number && ((*number >= min && *number <= max) || (allows_zero && *number == 0))) return {};
  std::string message =
      fmt::format("{} {}{} to {}", number ? "the range is" : "expected a whole number,",
                  allows_zero ? "0 or " : "", min, max);
  if (!note.empty()) message += fmt::format(" ({})", note);
  return Status(Code::kInvalidArgument, message);
}

Result<std::uint64_t> SettingRange::Fit(const std::string& text) const {
  const std::optional<std::uint64_t> number = ParseNumber(text);
  if (allows_zero && number == 0) return std::uint64_t{0};
  if (!number || *number < tolerated_min.value_or(min)) return Check(text);
  if (*number > max && excess == Excess::kRejected) return Check(text);
  return excess == Excess::kLowered ? std::min(*number, max) : *number;
}

}  // namespace rutile::config
