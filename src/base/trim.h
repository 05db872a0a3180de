#pragma once

#include <algorithm>
#include <string_view>

namespace rutile {

// Returns `text` without leading and trailing spaces, tabs and line breaks.
inline std::string_view Trim(std::string_view text) {
  constexpr std::string_view kSpace = " \t\r\n";
  const std::size_t first = std::min(text.find_first_not_of(kSpace), text.size());
  return text.substr(first, text.find_last_not_of(kSpace) + 1 - first);
}

}  // namespace rutile
