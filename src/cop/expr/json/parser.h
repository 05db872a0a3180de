// Parses JSON text. As in TiKV, unpaired surrogates, numbers that a double cannot hold, and more
// than 127 levels of nesting are invalid.
#pragma once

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

// Replaces the escape sequences in what was between the quotes of a string. A backslash before any
// other character is dropped. The result views `body` or the arena. Returns nullopt for an invalid
// \u or a final backslash, or if the query has failed.
std::optional<StringRef> UnescapeJson(std::string_view body, Arena& arena);

}  // namespace rutile::cop
