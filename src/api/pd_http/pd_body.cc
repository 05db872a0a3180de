#include "api/pd_http/pd_body.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "base/hex.h"
#include "base/json.h"

namespace rutile::rpc {

Status MalformedBody(std::string_view why) { return Status(Code::kInvalidArgument, why); }

Result<BodyJson> ParseBody(std::string_view body, BodyType type) {
  BodyJson json = ParseJson<BodyJson>(body);
  const bool is_array = type == BodyType::kArray;
  if (is_array ? IsList(json) : json.is_object()) return Result<BodyJson>(std::move(json));
  return MalformedBody(fmt::format("the body must be a JSON {} that is nested at most {} deep",
                                   is_array ? "array" : "object", kMaxJsonDepth));
}

const BodyJson& MemberOf(const BodyJson& object, const char* name) {
  static const BodyJson absent;
  const auto found = object.find(name);
  return found == object.end() ? absent : *found;
}

BodyJson GoNumber(double number) {
  if (number != std::floor(number) || std::abs(number) > 1e18) return number;
  return static_cast<std::int64_t>(number);
}

bool IsList(const BodyJson& json) { return json.is_array() || json.is_null(); }

Result<std::string> StringMember(const BodyJson& object, const char* name) {
  const BodyJson& member = MemberOf(object, name);
  if (!member.is_string()) return MalformedBody(std::string("'") + name + "' must be a string");
  return member.get<std::string>();
}

Result<std::string> IdMember(const BodyJson& object, const char* name) {
  constexpr std::size_t kMaxIdBytes = 1024;
  RUTILE_ASSIGN_OR_RETURN(std::string id, StringMember(object, name));
  if (!id.empty() && id.size() <= kMaxIdBytes) return id;
  return MalformedBody(fmt::format("'{}' must have 1 to {} bytes", name, kMaxIdBytes));
}

Result<std::uint64_t> UnsignedMember(const BodyJson& object, const char* name) {
  const BodyJson& member = MemberOf(object, name);
  if (member.is_number_unsigned()) return member.get<std::uint64_t>();
  return MalformedBody(std::string("'") + name + "' must be an integer of at least 0");
}

Result<std::int64_t> IntegerMember(const BodyJson& object, const char* name) {
  const BodyJson& number = MemberOf(object, name);
  if (number.is_null()) return std::int64_t{0};
  if (!number.is_number_integer())
    return MalformedBody(fmt::format("'{}' must be an integer", name));
  return number.get<std::int64_t>();
}

Result<std::string> HexMember(const BodyJson& object, const char* name) {
  RUTILE_ASSIGN_OR_RETURN(const std::string digits, StringMember(object, name));
  std::optional<std::string> key = FromHex(digits);
  if (!key) return MalformedBody(std::string("'") + name + "' is not valid hex");
  return *std::move(key);
}

Result<bool> BoolMember(const BodyJson& object, const char* name) {
  const BodyJson& member = MemberOf(object, name);
  if (member.is_null()) return false;
  if (!member.is_boolean()) return MalformedBody(fmt::format("'{}' must be true or false", name));
  return member.get<bool>();
}

Result<std::vector<std::string>> ReadStrings(const BodyJson& list, std::string_view what) {
  const auto is_string = [](const BodyJson& id) { return id.is_string(); };
  if (!IsList(list) || !std::all_of(list.begin(), list.end(), is_string)) {
    return MalformedBody(fmt::format("{} must be an array of strings", what));
  }
  std::vector<std::string> strings;
  strings.reserve(list.size());
  for (const BodyJson& id : list) strings.push_back(id.get<std::string>());
  return strings;
}

Result<std::string> OptionalStringMember(const BodyJson& object, const char* name) {
  if (MemberOf(object, name).is_null()) return std::string();
  return StringMember(object, name);
}

Result<ItemizedBody> ItemizedBody::Parse(std::string_view body, BodyType type, std::size_t depth) {
  constexpr std::size_t kMaxTreeBytes = std::size_t{3} << 20;
  ItemizedBody parsed;
  std::string outline;
  std::size_t copied = 0;  // The length of the prefix of `body` that `outline` stands for.
  std::size_t begin = 0;   // The position of the last bracket that was opened at `depth`.
  const bool fits = VisitJsonBrackets(body, [&](std::size_t at, std::size_t level) {
    if (level != depth || body[at] == ']') return true;
    if (body[at] != '}') {
      begin = at;
      return true;
    }
    if (at - begin > kMaxTreeBytes || outline.size() + begin - copied > kMaxTreeBytes) return false;
    outline +=
        fmt::format(R"({}{{"":{}}})", body.substr(copied, begin - copied), parsed.items.size());
    copied = at + 1;
    parsed.items.push_back(body.substr(begin, copied - begin));
    return true;
  });
  if (!fits || outline.size() + body.size() - copied > kMaxTreeBytes) {
    return MalformedBody(fmt::format(
        "a rule, or the body without its rules, exceeds {} bytes; send smaller requests",
        kMaxTreeBytes));
  }
  RUTILE_ASSIGN_OR_RETURN(BodyJson tree, ParseBody(outline.append(body.substr(copied)), type));
  parsed.root = std::make_shared<const BodyJson>(std::move(tree));
  return parsed;
}

Result<BodyJson> ItemizedBody::Item(const BodyJson& placeholder) const {
  const BodyJson& position = MemberOf(placeholder, "");
  if (!position.is_number_unsigned()) return MalformedBody("a rule must be a JSON object");
  return ParseBody(items[position.get<std::size_t>()], BodyType::kObject);
}

}  // namespace rutile::rpc
