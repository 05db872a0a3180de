#include "cop/collation/charset.h"

#include <unicode/uchar.h>

#include <algorithm>
#include <array>
#include <span>

#include "cop/collation/gb18030.h"
#include "cop/collation/weight_table.h"

namespace rutile::cop {
namespace tables {
namespace {

#include "cop/collation/tables/gb18030_case.inc"

}  // namespace
}  // namespace tables

namespace {

// The names, in the order of Charset.
constexpr auto kCharsetNames = std::to_array<std::string_view>(
    {"binary", "ascii", "latin1", "utf8", "utf8mb4", "gbk", "gb18030"});

// In GBK, a character keeps its case if GBK lacks the other one. TiDB makes three exceptions.
bool KeepsCaseInGbk(std::uint32_t code_point, std::uint32_t mapped) {
  constexpr std::array<std::uint32_t, 3> kExceptions = {0x01F9, 0x0251, 0x0261};
  return EncodeGb(Charset::kGbk, code_point) && !EncodeGb(Charset::kGbk, mapped) &&
         std::ranges::count(kExceptions, code_point) == 0;
}

// TiDB knows the characters of this Unicode version, while the system's ICU may know later ones.
constexpr int kTidbUnicodeVersion = 15;
// In GB18030, TiDB follows MySQL for the characters of this Unicode version.
constexpr int kMysqlGb18030UnicodeVersion = 13;

// Returns the major version of Unicode that added the character, or zero if it is unassigned.
int UnicodeVersionOf(std::uint32_t code_point) {
  std::array<std::uint8_t, U_MAX_VERSION_LENGTH> version = {};
  u_charAge(static_cast<UChar32>(code_point), version.data());
  return version[0];
}

// `unicode` is Unicode's simple case mapping, and `gb18030` is MySQL's for that character set.
std::uint32_t MapCase(Charset charset, std::uint32_t code_point, UChar32 (*unicode)(UChar32),
                      std::span<const tables::Run> gb18030) {
  auto mapped = static_cast<std::uint32_t>(unicode(static_cast<UChar32>(code_point)));
  if (mapped != code_point &&
      std::max(UnicodeVersionOf(code_point), UnicodeVersionOf(mapped)) > kTidbUnicodeVersion) {
    mapped = code_point;
  }
  if (charset == Charset::kGbk && mapped != code_point && KeepsCaseInGbk(code_point, mapped)) {
    return code_point;
  }
  if (charset != Charset::kGb18030 || UnicodeVersionOf(code_point) > kMysqlGb18030UnicodeVersion)
    return mapped;
  const auto run = std::ranges::lower_bound(gb18030, code_point, {}, &tables::Run::last);
  return run != gb18030.end() && run->Contains(code_point) ? run->ValueOf(code_point) : code_point;
}

}  // namespace

std::optional<Charset> FindCharset(std::string_view name) {
  const auto* const found = std::ranges::find(kCharsetNames, name);
  if (found == kCharsetNames.end()) return std::nullopt;
  return static_cast<Charset>(found - kCharsetNames.begin());
}

std::string_view CharsetName(Charset charset) {
  return kCharsetNames[static_cast<std::size_t>(charset)];
}

std::uint32_t ToUpper(Charset charset, std::uint32_t code_point) {
  return MapCase(charset, code_point, u_toupper, tables::kGb18030Upper);
}

std::uint32_t ToLower(Charset charset, std::uint32_t code_point) {
  return MapCase(charset, code_point, u_tolower, tables::kGb18030Lower);
}

}  // namespace rutile::cop
