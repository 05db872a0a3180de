#include "cop/expr/json/path.h"

#include <fmt/core.h>
#include <unicode/uchar.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/utf8.h"
#include "cop/expr/json/parser.h"
#include "cop/types/ascii.h"

namespace rutile::cop {
namespace {

using LegKind = JsonLeg::Kind;

// This bounds the recursion of matching. A path to an existing value has at most 100 legs.
constexpr std::size_t kMaxJsonLegs = 1000;

// Returns whether a key needs no quotes. TiKV accepts all characters beyond ASCII.
bool IsJsonIdentifier(std::string_view key) {
  return !key.empty() && !ascii::IsDigit(key.front()) && std::ranges::all_of(key, [](char c) {
    return c == '$' || c == '_' || (c & 0x80) != 0 || u_isalnum(static_cast<unsigned char>(c)) != 0;
  });
}

// Reads the legs of a path. After an error, rest() starts at the position that TiDB reports.
class JsonPathReader {
 public:
  JsonPathReader(std::string_view text, Arena& arena) : rest_(text), arena_(arena) {}

  std::string_view rest() const { return rest_; }
  bool is_multiple() const { return is_multiple_; }

  bool Skip(std::string_view word) {
    if (!rest_.starts_with(word)) return false;
    rest_.remove_prefix(word.size());
    return true;
  }
  // Returns whether there was any white space.
  bool SkipSpace() {
    const std::size_t size = rest_.size();
    while (IsAtSpace()) ConsumeCharacter(&rest_);
    return rest_.size() < size;
  }
  std::optional<JsonLeg> ReadLeg() {
    if (Skip(".")) return ReadMember();
    if (Skip("[")) return ReadElements();
    if (!Skip("*") || !Expect('*') || rest_.empty()) return std::nullopt;
    return Wildcard(LegKind::kDescendants);
  }

 private:
  bool IsAtSpace() const {
    return !rest_.empty() &&
           u_isUWhiteSpace(static_cast<UChar32>(FirstCharacter(rest_).code_point)) != 0;
  }
  // Reads one character, and returns whether it is the expected one.
  bool Expect(std::uint32_t expected) {
    return !rest_.empty() && ConsumeCharacter(&rest_) == expected;
  }
  JsonLeg Wildcard(LegKind kind) {
    is_multiple_ = true;
    return {.kind = kind};
  }

  std::optional<JsonLeg> ReadMember() {
    SkipSpace();
    if (Skip("*")) return Wildcard(LegKind::kAllMembers);
    const bool is_quoted = Skip("\"");
    const char* begin = rest_.data();
    const std::string_view stops = is_quoted ? "\"" : ".[*";
    while (!rest_.empty() && stops.find(rest_.front()) == std::string_view::npos &&
           (is_quoted || !IsAtSpace())) {
      if (ConsumeCharacter(&rest_) == '\\' && is_quoted && !rest_.empty()) ConsumeCharacter(&rest_);
    }
    const std::string_view body(begin, rest_.data());
    if (is_quoted ? !Skip("\"") : !IsJsonIdentifier(body)) return std::nullopt;
    const std::optional<StringRef> key = UnescapeJson(body, arena_);
    if (!key || !IsValidUtf8(*key)) return std::nullopt;
    return JsonLeg{.key = std::string(*key)};
  }

  std::optional<JsonLeg> ReadElements() {
    SkipSpace();
    std::optional<JsonLeg> leg = Skip("*") ? Wildcard(LegKind::kAllElements) : ReadRange();
    if (!leg) return std::nullopt;
    SkipSpace();
    if (!Expect(']')) return std::nullopt;
    return leg;
  }

  std::optional<JsonLeg> ReadRange() {
    const std::optional<std::int64_t> first = ReadIndex();
    if (!first) return std::nullopt;
    JsonLeg leg{.kind = LegKind::kElements,
                .first = *first,
                .last = *first,
                .selects_non_array = *first == 0};
    if (!SkipSpace() || !Skip("to")) return leg;
    if (!SkipSpace()) return std::nullopt;
    const std::optional<std::int64_t> last = ReadIndex();
    if (!last || ((*first < 0) == (*last < 0) && *first > *last)) return std::nullopt;
    is_multiple_ = true;
    leg.last = *last;
    leg.selects_non_array = *first == 0 && *last >= -1;
    return leg;
  }

  // Reads "1", "last" or "last - 1", or nothing if it fails.
  std::optional<std::int64_t> ReadIndex() {
    const std::string_view start = rest_;
    const bool is_from_end = rest_ != "last" && Skip("last");
    if (is_from_end) {
      const std::string_view after_last = rest_;
      SkipSpace();
      if (!Skip("-")) {
        rest_ = after_last;
        return -1;
      }
      SkipSpace();
    }
    std::uint32_t number = 0;
    const std::from_chars_result read = std::from_chars(rest_.begin(), rest_.end(), number);
    const bool is_valid = read.ec == std::errc() && read.ptr != rest_.end();
    rest_ = is_valid ? std::string_view(read.ptr, rest_.end()) : start;
    if (!is_valid) return std::nullopt;
    return is_from_end ? -1 - std::int64_t{number} : number;
  }

  std::string_view rest_;
  Arena& arena_;
  bool is_multiple_ = false;
};

// Returns the half-open range of the children of a container that a leg other than kMember selects.
std::pair<std::size_t, std::size_t> SelectedChildren(const JsonLeg& leg, const Json& container) {
  if (leg.kind != LegKind::kElements) return {0, container.size()};
  const auto size = static_cast<std::int64_t>(container.size());
  const std::int64_t first = leg.first < 0 ? size + leg.first : leg.first;
  const std::int64_t last = std::min(leg.last < 0 ? size + leg.last : leg.last, size - 1);
  if (first < 0 || first > last) return {0, 0};
  return {first, last + 1};
}

// Calls `visit` for the values below `json` that `legs` select, until it returns false. Returns
// whether the search should continue.
template <class Visit>
bool VisitMatches(const Json& json, std::span<const JsonLeg> legs, Context& context,
                  const Visit& visit) {
  // Each ** multiplies the number of steps.
  constexpr std::size_t kBytesPerStep = 16;
  if (!context.CheckTimeAfter(kBytesPerStep)) return false;
  if (legs.empty()) return visit(json);
  const JsonLeg& leg = legs.front();
  std::span<const JsonLeg> rest = legs.subspan(1);
  switch (leg.kind) {
    case LegKind::kMember: {
      const std::optional<Json> member = json.is_object() ? json.Find(leg.key) : std::nullopt;
      return !member || VisitMatches(*member, rest, context, visit);
    }
    case LegKind::kAllMembers:
      if (!json.is_object()) return true;
      break;
    case LegKind::kElements:
    case LegKind::kAllElements:
      if (json.is_array()) break;
      return !leg.selects_non_array || VisitMatches(json, rest, context, visit);
    case LegKind::kDescendants:
      if (!VisitMatches(json, rest, context, visit)) return false;
      if (!json.is_container()) return true;
      rest = legs;
      break;
  }
  const auto [begin, end] = SelectedChildren(leg, json);
  for (std::size_t i = begin; i < end; ++i) {
    if (!VisitMatches(json.element(i), rest, context, visit)) return false;
  }
  return true;
}

std::optional<Json> FirstMatch(const Json& root, std::span<const JsonLeg> legs, Context& context) {
  std::optional<Json> first;
  VisitMatches(root, legs, context, [&first](const Json& match) {
    first = match;
    return false;
  });
  return first;
}

}  // namespace

bool JsonPath::Parse(std::string_view text) {
  if (!text_.empty() && text == text_) return true;
  text_.clear();
  legs_.clear();
  // A leg has at least two characters, and a vector takes three times its size while it grows.
  const std::size_t max_legs = std::min(text.size() / 2, kMaxJsonLegs);
  if (!memory_.GrowTo(4 * text.size() + 3 * max_legs * sizeof(JsonLeg))) return false;
  const auto fail = [this](std::size_t position) {
    context_.Fail({.code = 3143,
                   .message = fmt::format("Invalid JSON path expression. The error is around "
                                          "character position {}.",
                                          position)});
    return false;
  };
  JsonPathReader reader(text, context_.arena());
  reader.SkipSpace();
  if (!reader.Skip("$")) return fail(1);
  for (reader.SkipSpace(); !reader.rest().empty(); reader.SkipSpace()) {
    std::optional<JsonLeg> leg = reader.ReadLeg();
    if (!leg) return fail(CountCharacters(text.substr(0, text.size() - reader.rest().size())));
    if (legs_.size() == kMaxJsonLegs) {
      context_.Abort(Status(Code::kInvalidArgument,
                            fmt::format("a JSON path has more than {} legs", kMaxJsonLegs)));
      return false;
    }
    legs_.push_back(*std::move(leg));
  }
  if (!legs_.empty() && legs_.back().kind == LegKind::kDescendants) {
    return fail(CountCharacters(text));
  }
  is_multiple_ = reader.is_multiple();
  text_ = text;
  return true;
}

bool JsonPath::Has(JsonLeg::Kind kind) const {
  return std::ranges::find(legs_, kind, &JsonLeg::kind) != legs_.end();
}

bool JsonPath::has_wildcard() const {
  return Has(LegKind::kAllMembers) || Has(LegKind::kAllElements) || Has(LegKind::kDescendants);
}

std::optional<Json> JsonPath::Find(const Json& root) const {
  return FirstMatch(root, legs(), context_);
}

std::optional<Json> JsonPath::FindParent(const Json& root) const {
  return FirstMatch(root, legs().first(legs_.size() - 1), context_);
}

void JsonPath::WriteMatches(const Json& root, JsonWriter& writer) const {
  // Only ** can reach a value twice. A value is identified by its offset in the document.
  Scratch<std::uint8_t> seen(context_.memory());
  const bool may_repeat = Has(LegKind::kDescendants);
  const std::size_t bytes = root.body().size();
  if (may_repeat && (!context_.CheckTimeAfter(bytes) || !seen.Resize(bytes))) return;
  VisitMatches(root, legs(), context_, [&](const Json& match) {
    const auto offset = static_cast<std::size_t>(match.body().data() - root.body().data());
    if (!may_repeat || std::exchange(seen.items()[offset], 1) == 0) writer.Add(match);
    return true;
  });
}

std::optional<Json> JsonPath::Extract(const Json& root, JsonWriter& writer) const {
  return is_multiple_ ? ExtractAll(root, {this, 1}, writer) : Find(root);
}

std::optional<Json> ExtractAll(const Json& root, std::span<const JsonPath> paths,
                               JsonWriter& writer) {
  const std::size_t array = writer.Open(JsonType::kArray);
  for (const JsonPath& path : paths) path.WriteMatches(root, writer);
  writer.Close(array);
  const std::optional<Json> all = writer.Finish();
  return all && all->size() > 0 ? all : std::nullopt;
}

}  // namespace rutile::cop
