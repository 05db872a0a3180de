// Parses JSON text. TiDB uses Go's parser, which differs from the C++ libraries in what it accepts:
// invalid UTF-8 and unpaired surrogates become U+FFFD, and a number of any size is valid.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "cop/context.h"
#include "cop/expr/json/writer.h"
#include "cop/types/json.h"

namespace rutile::cop {

bool IsValidJson(std::string_view text);
// Returns whether `body` could stand between the quotes of a JSON string.
bool IsValidJsonString(std::string_view body);

// Returns the result of `writer` for a document, or fails the statement.
std::optional<Json> ParseJson(std::string_view text, JsonWriter& writer);
// Fails the statement with TiDB's error for every kind of syntax error.
std::nullopt_t FailJsonSyntax(Context& context);

// The rules for what JSON's grammar allows but Unicode does not.
enum class Unescaping : std::uint8_t {
  kDocument,  // Invalid UTF-8 and unpaired surrogates become U+FFFD.
  kUnquote,   // Invalid UTF-8 is kept. A surrogate that no other \u follows is an error.
};

// A string whose escape sequences have been replaced.
struct Unescaped {
  std::string_view text = {};  // It views the input or the arena.
  // If there is an error, this is the rest of the input, from the invalid escape sequence on.
  std::string_view invalid = {};
};

// Replaces the escape sequences in what was between the quotes of a string. A backslash before any
// other character is dropped.
Unescaped UnescapeJson(std::string_view body, Unescaping rules, Arena& arena);

// Returns whether `text` starts and ends with a double quote.
inline bool IsQuoted(std::string_view text) {
  return text.size() >= 2 && text.starts_with('"') && text.ends_with('"');
}
// Removes the quotes and escape sequences of `text` if it is quoted, or fails the statement.
std::optional<StringRef> UnquoteJson(StringRef text, Context& context);

}  // namespace rutile::cop
