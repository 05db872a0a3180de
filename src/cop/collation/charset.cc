#include "cop/collation/charset.h"

#include <unicode/uchar.h>

#include <algorithm>
#include <array>

namespace rutile::cop {
namespace {

// The names, in the order of Charset.
constexpr auto kCharsetNames = std::to_array<std::string_view>(
    {"binary", "ascii", "latin1", "utf8", "utf8mb4", "gbk", "gb18030"});

}  // namespace

std::optional<Charset> FindCharset(std::string_view name) {
  const auto* const found = std::ranges::find(kCharsetNames, name);
  if (found == kCharsetNames.end()) return std::nullopt;
  return static_cast<Charset>(found - kCharsetNames.begin());
}

std::string_view CharsetName(Charset charset) {
  return kCharsetNames[static_cast<std::size_t>(charset)];
}

std::uint32_t ToUpper(Charset /*charset*/, std::uint32_t code_point) {
  return static_cast<std::uint32_t>(u_toupper(static_cast<UChar32>(code_point)));
}

std::uint32_t ToLower(Charset /*charset*/, std::uint32_t code_point) {
  return static_cast<std::uint32_t>(u_tolower(static_cast<UChar32>(code_point)));
}

}  // namespace rutile::cop
