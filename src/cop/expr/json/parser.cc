#include "cop/expr/json/parser.h"

#include <fmt/core.h>

#include <algorithm>
#include <bit>
#include <bitset>
#include <cfloat>
#include <charconv>
#include <string>

#include "base/utf8.h"
#include "cop/types/ascii.h"
#include "cop/types/decimal.h"

namespace rutile::cop {
namespace {

// The characters that may follow a backslash, except for u, and what they stand for.
constexpr std::string_view kEscapeLetters = "\"\\/bfnrt";
constexpr std::string_view kEscapeMeanings = "\"\\/\b\f\n\r\t";
constexpr std::size_t kUnicodeEscapeBytes = 6;

// Returns the UTF-16 code unit of the \uXXXX at the front of `text`, if there is one.
std::optional<std::uint32_t> UnicodeEscapeAt(std::string_view text) {
  if (text.size() < kUnicodeEscapeBytes || !text.starts_with("\\u")) return std::nullopt;
  const char* end = text.data() + kUnicodeEscapeBytes;
  std::uint32_t unit = 0;
  if (std::from_chars(text.data() + 2, end, unit, 16).ptr != end) return std::nullopt;
  return unit;
}

// Removes a \uXXXX or a surrogate pair from `text`, and returns its code point. On an error, it
// leaves `text` unchanged.
std::optional<std::uint32_t> ConsumeUnicodeEscape(std::string_view* text) {
  constexpr std::uint32_t kHigh = 0xD800;
  constexpr std::uint32_t kLow = 0xDC00;
  constexpr std::uint32_t kCount = 0x400;  // There are as many high as low surrogates.
  const std::optional<std::uint32_t> first = UnicodeEscapeAt(*text);
  if (!first) return std::nullopt;
  if (*first - kHigh >= 2 * kCount) {
    text->remove_prefix(kUnicodeEscapeBytes);
    return first;
  }
  const std::optional<std::uint32_t> second = UnicodeEscapeAt(text->substr(kUnicodeEscapeBytes));
  if (!second || *first >= kLow || *second - kLow >= kCount) return std::nullopt;
  text->remove_prefix(2 * kUnicodeEscapeBytes);
  return 0x10000 + (*first - kHigh) * kCount + (*second - kLow);
}

// Returns the size of the longest prefix of `text` that may be inside a string.
std::size_t JsonStringBodySize(std::string_view text) {
  std::size_t size = 0;
  while (size < text.size() && text[size] != '"' && static_cast<unsigned char>(text[size]) >= ' ') {
    if (text[size] != '\\') {
      ++size;
    } else if (std::string_view rest = text.substr(size); ConsumeUnicodeEscape(&rest)) {
      size = text.size() - rest.size();
    } else if (size + 1 < text.size() &&
               kEscapeLetters.find(text[size + 1]) != std::string_view::npos) {
      size += 2;
    } else {
      break;
    }
  }
  return size;
}

// Returns the size of the number at the front of `text`, or zero if there is no valid one.
std::size_t JsonNumberSize(std::string_view text) {
  std::size_t size = 0;
  const auto skip = [&](char one, char other) {
    const bool is_next = size < text.size() && (text[size] == one || text[size] == other);
    if (is_next) ++size;
    return is_next;
  };
  const auto skip_digits = [&] {
    const std::size_t begin = size;
    while (size < text.size() && text[size] >= '0' && text[size] <= '9') ++size;
    return size > begin;
  };
  skip('-', '-');
  if (!skip('0', '0') && !skip_digits()) return 0;
  if (skip('.', '.') && !skip_digits()) return 0;
  if (!skip('e', 'E')) return size;
  skip('+', '-');
  return skip_digits() ? size : 0;
}

// Splits JSON text into tokens. The first character of a token tells its kind.
class JsonLexer {
 public:
  explicit JsonLexer(std::string_view text) : rest_(text) {}

  bool is_done() const { return rest_.empty(); }
  // Returns the next token, or an empty one at the end or at an invalid token.
  std::string_view Next() {
    const auto is_space = [](char c) { return c == ' ' || c == '\t' || c == '\n' || c == '\r'; };
    while (!rest_.empty() && is_space(rest_.front())) rest_.remove_prefix(1);
    const std::string_view token = rest_.substr(0, rest_.empty() ? 0 : TokenSize());
    rest_.remove_prefix(token.size());
    return token;
  }

 private:
  std::size_t TokenSize() const {
    const auto word = [this](std::string_view it) { return rest_.starts_with(it) ? it.size() : 0; };
    switch (rest_.front()) {
      case '[':
      case ']':
      case '{':
      case '}':
      case ',':
      case ':': return 1;
      case 't': return word("true");
      case 'f': return word("false");
      case 'n': return word("null");
      case '"': {
        const std::size_t end = 1 + JsonStringBodySize(rest_.substr(1));
        return rest_.substr(end).starts_with('"') ? end + 1 : 0;
      }
      default: return JsonNumberSize(rest_);
    }
  }

  std::string_view rest_;
};

std::nullopt_t FailJsonText(std::string_view reason, Context& context) {
  return context.Fail({.code = 3140, .message = fmt::format("Invalid JSON text: {}", reason)});
}

// Returns the value of `token` if all of it is a `Number` within that type's range.
template <class Number>
std::optional<Number> NumberOfToken(std::string_view token) {
  Number number = 0;
  const std::from_chars_result read = std::from_chars(token.begin(), token.end(), number);
  return read.ec == std::errc() && read.ptr == token.end() ? std::optional(number) : std::nullopt;
}

// Returns whether a token is a number above the range of a double. One below it becomes zero.
bool OverflowsDouble(std::string_view token) {
  if (token.front() != '-' && !ascii::IsDigit(token.front())) return false;
  if (token.size() <= DBL_MAX_10_EXP && std::ranges::max(token) <= '9') return false;
  return !NumberOfToken<double>(token) && !Decimal::Parse(token).value.Truncated(0).is_zero();
}

// Adds a number as the first of the three numeric types that can represent it. In TiKV, the largest
// signed integer is unsigned, and -0 is a double.
void WriteJsonNumber(std::string_view token, JsonWriter& writer) {
  if (const std::optional<std::uint64_t> number = NumberOfToken<std::uint64_t>(token)) {
    return writer.AddBits(*number < INT64_MAX ? JsonType::kInt : JsonType::kUnsigned, *number);
  }
  if (const std::int64_t number = NumberOfToken<std::int64_t>(token).value_or(0); number < 0) {
    return writer.AddBits(JsonType::kInt, static_cast<std::uint64_t>(number));
  }
  const std::optional<double> real = NumberOfToken<double>(token);
  const double zero = token.starts_with('-') ? -0.0 : 0.0;
  writer.AddBits(JsonType::kDouble, std::bit_cast<std::uint64_t>(real.value_or(zero)));
}

// Adds the value that starts with `token`. REQUIRES: the text is valid.
void WriteJsonValue(std::string_view token, JsonLexer& lexer, JsonWriter& writer) {
  Context& context = writer.context();
  const auto unescape = [&context](std::string_view quoted) {
    return UnescapeJson(quoted.substr(1, quoted.size() - 2), context.arena()).value_or("");
  };
  if (!context.CheckTimeAfter(token.size())) return;
  switch (token.front()) {
    case 'n': return writer.Add(Json());
    case 't':
    case 'f': return writer.Add(Json::Boolean(token == "true"));
    case '"': return writer.AddString(unescape(token));
    case '[':
    case '{': break;
    default: return WriteJsonNumber(token, writer);
  }
  const bool is_object = token == "{";
  const std::size_t container = writer.Open(is_object ? JsonType::kObject : JsonType::kArray);
  for (token = lexer.Next(); token != "]" && token != "}"; token = lexer.Next()) {
    if (token == ",") continue;
    if (is_object) {
      writer.AddKey(unescape(token));
      lexer.Next();  // This is the colon.
      token = lexer.Next();
    }
    WriteJsonValue(token, lexer, writer);
    if (context.has_failed()) return;
  }
  writer.Close(container);
}

}  // namespace

bool IsValidJson(std::string_view text) {
  constexpr std::size_t kMaxNesting = 127;
  std::bitset<kMaxNesting> is_object;  // This is the stack of the open containers.
  std::size_t depth = 0;
  const auto closer = [&] { return is_object[depth - 1] ? "}" : "]"; };
  JsonLexer lexer(text);
  // Each round reads up to a comma, or up to the first element of a container.
  for (std::string_view token = lexer.Next();;) {
    if (depth > 0 && is_object[depth - 1]) {
      if (!token.starts_with('"') || lexer.Next() != ":") return false;
      token = lexer.Next();
    }
    if (token.empty() || token == "]" || token == "}" || token == "," || token == ":") return false;
    if (OverflowsDouble(token)) return false;
    const bool opens = token == "[" || token == "{";
    if (opens && depth == kMaxNesting) return false;
    if (opens) is_object[depth++] = token == "{";
    token = lexer.Next();
    if (opens && token != closer()) continue;
    for (; depth > 0 && token == closer(); token = lexer.Next()) --depth;
    if (depth == 0) return token.empty() && lexer.is_done();
    if (token != ",") return false;
    token = lexer.Next();
  }
}

bool IsValidJsonString(std::string_view body) { return JsonStringBodySize(body) == body.size(); }

std::nullopt_t FailJsonSyntax(Context& context) {
  return FailJsonText("The document root must not be followed by other values.", context);
}

std::optional<Json> ParseJson(std::string_view text, JsonWriter& writer) {
  if (text.empty()) return FailJsonText("The document is empty", writer.context());
  if (!IsValidUtf8(text) || !IsValidJson(text)) return FailJsonSyntax(writer.context());
  JsonLexer lexer(text);
  WriteJsonValue(lexer.Next(), lexer, writer);
  return writer.Finish();
}

std::optional<StringRef> UnescapeJson(std::string_view body, Arena& arena) {
  if (body.find('\\') == std::string_view::npos) return body;
  const std::span<char> buffer = arena.Allocate(body.size());
  if (buffer.empty()) return std::nullopt;
  char* out = buffer.data();
  while (!body.empty()) {
    if (body.starts_with("\\u") || body == "\\") {
      const std::optional<std::uint32_t> code_point = ConsumeUnicodeEscape(&body);
      if (!code_point) return std::nullopt;
      out = WriteCharacter(*code_point, out);
    } else if (body.starts_with('\\')) {
      const std::size_t index = kEscapeLetters.find(body[1]);
      *out++ = index == std::string_view::npos ? body[1] : kEscapeMeanings[index];
      body.remove_prefix(2);
    } else {
      *out++ = body.front();
      body.remove_prefix(1);
    }
  }
  return StringRef(buffer.data(), out);
}

}  // namespace rutile::cop
