#include "transfer/formats/text.h"

#include <fmt/core.h>

#include <optional>

#include "base/hex.h"
#include "base/printable.h"

namespace rutile::cmd {
namespace {

// Returns an error that quotes the part of `text` around offset `at`.
Status SyntaxError(std::string_view text, std::size_t at, const char* why) {
  constexpr std::size_t kShown = 60;
  const std::size_t first = at < kShown / 2 || text.size() <= kShown ? 0 : at - kShown / 2;
  const std::string_view shown = text.substr(first, kShown);
  return Status(Code::kInvalidArgument,
                fmt::format("{}{}{} at character {}: {}", first > 0 ? "...'" : "'", shown,
                            first + shown.size() < text.size() ? "'..." : "'", at + 1, why));
}

Result<std::string> ParseHex(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); i += 2) {
    const std::optional<char> byte = FirstHexByte(text.substr(i, 2));
    if (!byte) return SyntaxError(text, i, "expected two hexadecimal digits");
    out.push_back(*byte);
  }
  return out;
}

Result<std::string> ParseEscaped(std::string_view text) {
  std::string out;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\\') {
      out.push_back(text[i]);
      continue;
    }
    const char next = i + 1 < text.size() ? text[i + 1] : '\0';
    if (next == '\\') {
      out.push_back('\\');
      ++i;
    } else if (next == 'x') {
      const std::optional<char> byte = FirstHexByte(text.substr(i + 2, 2));
      if (!byte) return SyntaxError(text, i, "expected \\x and two hexadecimal digits");
      out.push_back(*byte);
      i += 3;
    } else {
      return SyntaxError(text, i, "expected \\\\ or \\xNN");
    }
  }
  return out;
}

}  // namespace

Result<TextFormat> ParseTextFormat(std::string_view name) {
  if (name == "text") return TextFormat::kText;
  if (name == "hex") return TextFormat::kHex;
  if (name == "escaped") return TextFormat::kEscaped;
  return Status(Code::kInvalidArgument, "unknown format '" + std::string(name) +
                                            "'; the formats are text, hex and escaped");
}

Result<std::string> ParseBytes(TextFormat format, std::string_view text) {
  switch (format) {
    case TextFormat::kText: return std::string(text);
    case TextFormat::kHex: return ParseHex(text);
    case TextFormat::kEscaped: return ParseEscaped(text);
  }
  RUTILE_UNREACHABLE();
}

std::string FormatBytes(TextFormat format, std::string_view bytes) {
  if (format == TextFormat::kText) return std::string(bytes);
  if (format == TextFormat::kHex) return ToHex(bytes);
  std::string out;
  for (const char c : bytes) {
    if (c >= ' ' && c <= '~') {
      out.append(c == '\\' ? 2 : 1, c);
    } else {
      out += EscapeBytes({&c, 1});
    }
  }
  return out;
}

std::string FormatColumn(TextFormat format, std::string_view bytes) {
  if (format != TextFormat::kText) return FormatBytes(format, bytes);
  std::string doubled;
  for (const char c : bytes) doubled.append(c == '\\' ? 2 : 1, c);
  return Printable(doubled, std::string::npos);
}

std::size_t MaxLineBytes(TextFormat format) {
  constexpr std::size_t kMaxPairBytes = std::size_t{129} << 20;
  switch (format) {
    case TextFormat::kText: return kMaxPairBytes;
    case TextFormat::kHex: return 2 * kMaxPairBytes;
    case TextFormat::kEscaped: return 4 * kMaxPairBytes;
  }
  RUTILE_UNREACHABLE();
}

}  // namespace rutile::cmd
