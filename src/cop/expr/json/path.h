#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cop/context.h"
#include "cop/expr/json/writer.h"
#include "cop/types/json.h"

namespace rutile::cop {

// One step of a JSON path.
struct JsonLeg {
  enum class Kind : std::uint8_t {
    kMember,       // .key
    kAllMembers,   // .*
    kElements,     // [1], [last - 1] or [1 to last]
    kAllElements,  // [*]
    kDescendants,  // **
  };

  Kind kind = Kind::kMember;
  std::string key = {};
  // The closed range of kElements. A negative index counts from the end: -1 is `last`.
  std::int64_t first = 0;
  std::int64_t last = 0;
  // Whether it treats a value that is not an array as the only element of one, and selects it.
  bool selects_non_array = false;

  bool is_member() const { return kind == Kind::kMember; }
};

// A parsed JSON path, such as $.a[0 to 2]**.b.
//
// It remembers its text, so a path that is the same for all rows is parsed once, and only when a
// row needs it. An invalid constant is therefore no error for an empty table, as in TiKV.
//
// Not thread-safe: it belongs to one argument of one function call.
class JsonPath {
 public:
  explicit JsonPath(Context& context) : context_(context), memory_(context.memory()) {}

  // Makes this the path that `text` denotes. Returns false if that has failed the statement.
  bool Parse(std::string_view text);

  std::span<const JsonLeg> legs() const { return legs_; }
  bool has_wildcard() const;
  // Returns whether the path has a wildcard or a range.
  bool is_multiple() const { return is_multiple_; }

  // These two functions return the first value that the path selects, with and without its last
  // leg. The result views a part of `root`. FindParent() requires that there is a leg.
  std::optional<Json> Find(const Json& root) const;
  std::optional<Json> FindParent(const Json& root) const;
  // Adds all values that the path selects to `writer`, each once.
  void WriteMatches(const Json& root, JsonWriter& writer) const;
  // Implements JSON_EXTRACT for one path: the value, or an array if there may be several.
  std::optional<Json> Extract(const Json& root, JsonWriter& writer) const;

 private:
  bool Has(JsonLeg::Kind kind) const;

  Context& context_;
  Reservation memory_;
  std::string text_;  // It is empty unless the other fields are valid.
  std::vector<JsonLeg> legs_;
  bool is_multiple_ = false;
};

// Implements JSON_EXTRACT for several paths: an array of all their values, if there is one.
std::optional<Json> ExtractAll(const Json& root, std::span<const JsonPath> paths,
                               JsonWriter& writer);

}  // namespace rutile::cop
