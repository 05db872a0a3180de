#pragma once

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>

namespace rutile {

// Returns nullopt unless all of `text` is a decimal integer that fits into the type.
template <class Integer>
std::optional<Integer> ParseInteger(std::string_view text) {
  Integer number = 0;
  const char* const end = text.data() + text.size();
  const auto [parsed, error] = std::from_chars(text.data(), end, number);
  return error == std::errc() && parsed == end ? std::optional(number) : std::nullopt;
}

// Removes the first field of `text` and the separator after it, and returns that field.
inline std::string_view TakeField(std::string_view* text, char separator) {
  const std::string_view field = text->substr(0, text->find(separator));
  text->remove_prefix(std::min(field.size() + 1, text->size()));
  return field;
}

inline std::string AsciiLower(std::string_view text) {
  std::string out(text);
  for (char& c : out) {
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  }
  return out;
}

}  // namespace rutile
