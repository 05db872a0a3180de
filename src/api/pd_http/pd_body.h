#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

// Helpers for the parsers of JSON bodies. They do not throw, and their errors are kInvalidArgument.
namespace rutile::rpc {

using BodyJson = nlohmann::json;

Status MalformedBody(std::string_view why);
// An array may also be null.
enum class BodyType : std::uint8_t { kObject, kArray };
Result<BodyJson> ParseBody(std::string_view body, BodyType type);

// Returns null if the member is absent, or if `object` is not an object.
const BodyJson& MemberOf(const BodyJson& object, const char* name);
// Go encodes a whole float without a fraction, and some tools decode it as an integer.
BodyJson GoNumber(double number);
// Go encodes an empty slice as null.
bool IsList(const BodyJson& json);
Result<std::vector<std::string>> ReadStrings(const BodyJson& list, std::string_view what);

Result<std::string> StringMember(const BodyJson& object, const char* name);
Result<std::string> IdMember(const BodyJson& object, const char* name);
Result<std::string> HexMember(const BodyJson& object, const char* name);
Result<std::uint64_t> UnsignedMember(const BodyJson& object, const char* name);
// These members are optional. As in Go, an absent one is empty, zero or false.
Result<std::string> OptionalStringMember(const BodyJson& object, const char* name);
Result<std::int64_t> IntegerMember(const BodyJson& object, const char* name);
Result<bool> BoolMember(const BodyJson& object, const char* name);

// A body whose objects at one depth, its items, are parsed one at a time. A tree of a whole large
// body would take up to 30 times its size. It refers to the text of the body.
struct ItemizedBody {
  // Each item is inside `depth` arrays and objects. The root must have `type`.
  static Result<ItemizedBody> Parse(std::string_view body, BodyType type, std::size_t depth);

  // Parses the item that `placeholder` stands for. REQUIRES: it is at the items' depth in `root`.
  Result<BodyJson> Item(const BodyJson& placeholder) const;

  std::shared_ptr<const BodyJson> root;
  std::vector<std::string_view> items;
};

}  // namespace rutile::rpc
