// Building blocks for parsers of numbers, dates and times.
#pragma once

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

namespace rutile::cop::ascii {

inline bool IsDigit(char c) { return c >= '0' && c <= '9'; }
inline bool IsSpace(char c) { return c == ' ' || (c >= '\t' && c <= '\r'); }

// Removes leading whitespace. Returns whether there was any.
inline bool SkipSpaces(std::string_view* text) {
  const std::size_t size = text->size();
  while (!text->empty() && IsSpace(text->front())) text->remove_prefix(1);
  return text->size() < size;
}

// Returns `text` without leading and trailing whitespace.
inline std::string_view Trim(std::string_view text) {
  SkipSpaces(&text);
  while (!text.empty() && IsSpace(text.back())) text.remove_suffix(1);
  return text;
}

// Removes and returns the leading digits.
inline std::string_view ConsumeDigits(std::string_view* text) {
  std::size_t count = 0;
  while (count < text->size() && IsDigit((*text)[count])) ++count;
  const std::string_view digits = text->substr(0, count);
  text->remove_prefix(count);
  return digits;
}

// Removes a leading sign, if there is one. Returns whether it was a minus.
inline bool ConsumeSign(std::string_view* text) {
  const bool is_minus = text->starts_with('-');
  if (is_minus || text->starts_with('+')) text->remove_prefix(1);
  return is_minus;
}

// Returns nullopt unless all of `text` is a decimal integer that fits.
inline std::optional<std::int64_t> ToInt(std::string_view text) {
  std::int64_t value = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), value);
  return error == std::errc() && end == text.end() ? std::optional(value) : std::nullopt;
}

}  // namespace rutile::cop::ascii
