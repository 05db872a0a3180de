// Derives JSON documents from others. Each function returns its input if nothing changes, and
// otherwise the result of `writer`, which is nullopt if the statement has failed.
#pragma once

#include <optional>

#include "cop/expr/json/path.h"
#include "cop/expr/json/writer.h"
#include "cop/types/json.h"

namespace rutile::cop {

// These functions require a path without wildcards and ranges. InsertJson() adds a value that does
// not exist to its parent, ReplaceJson() changes one that exists, and SetJson() does either.
std::optional<Json> InsertJson(const Json& document, const JsonPath& path, const Json& value,
                               JsonWriter& writer);
std::optional<Json> ReplaceJson(const Json& document, const JsonPath& path, const Json& value,
                                JsonWriter& writer);
std::optional<Json> SetJson(const Json& document, const JsonPath& path, const Json& value,
                            JsonWriter& writer);
// Appends to the array at `path`. Any other value there first becomes an array of one element.
// As in TiKV, a `value` that is an array contributes its elements.
std::optional<Json> AppendJson(const Json& document, const JsonPath& path, const Json& value,
                               JsonWriter& writer);
// REQUIRES: the path has a leg.
std::optional<Json> RemoveJson(const Json& document, const JsonPath& path, JsonWriter& writer);

// Merges two objects by their keys, and concatenates any other values into an array.
std::optional<Json> MergeJson(const Json& a, const Json& b, JsonWriter& writer);
// Applies a JSON merge patch (RFC 7396).
std::optional<Json> PatchJson(const Json& target, const Json& patch, JsonWriter& writer);

}  // namespace rutile::cop
