#pragma once

#include <cstddef>
#include <string>
#include <string_view>

// Safe entry points to nlohmann/json. They are templates over its value type, so that this header
// does not include the library.
namespace rutile {

// Copying or printing a value takes one stack frame for each level of nesting.
inline constexpr std::size_t kMaxJsonDepth = 32;

// Calls `visit` with the position of each bracket and the number of arrays and objects around it.
// Returns false as soon as `visit` does. Does not validate `text`.
template <class Visit>
bool VisitJsonBrackets(std::string_view text, const Visit& visit) {
  std::size_t depth = 0;
  bool in_string = false;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '"') {
      in_string = !in_string;
    } else if (in_string) {
      if (c == '\\') ++i;
    } else if (c == '[' || c == '{') {
      if (!visit(i, depth++)) return false;
    } else if ((c == ']' || c == '}') && depth > 0) {
      if (!visit(i, --depth)) return false;
    }
  }
  return true;
}

// Returns whether arrays and objects nest deeper than kMaxJsonDepth. Does not validate `text`.
inline bool IsJsonTooDeep(std::string_view text) {
  return !VisitJsonBrackets(text,
                            [](std::size_t, std::size_t depth) { return depth < kMaxJsonDepth; });
}

// Parses `text` without throwing. The result is_discarded() if the text is invalid or too deep.
// The depth is checked in a separate pass, because the library's parser callback is quadratic.
template <class Json>
Json ParseJson(std::string_view text) {
  if (IsJsonTooDeep(text)) return Json(Json::value_t::discarded);
  return Json::parse(text, nullptr, /*allow_exceptions=*/false);
}

// Serializes `json` without throwing: bytes that are not UTF-8 become U+FFFD.
template <class Json>
std::string DumpJson(const Json& json, int indent = -1) {
  return json.dump(indent, ' ', /*ensure_ascii=*/false, Json::error_handler_t::replace);
}

}  // namespace rutile
