#include "cop/expr/regexp/classes.h"

#include <unicode/uchar.h>
#include <unicode/uset.h>

#include <array>
#include <cstdint>
#include <string>
#include <utility>

namespace rutile::cop::regexp {
namespace {

icu::UnicodeSet WithProperty(UProperty property, std::int32_t value = 1) {
  icu::UnicodeSet set;
  UErrorCode error = U_ZERO_ERROR;
  set.applyIntPropertyValue(property, value, error);
  return set;
}

// Names are matched loosely, by rule LM3 of Unicode's annex 44.
std::string NormalizeName(std::string_view name) {
  std::string normal;
  for (const char c : name) {
    if (c == ' ' || c == '_' || c == '-' || (c & 0x80) != 0) continue;
    if (c < ' ') return "";
    normal += c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  }
  return normal.starts_with("is") && normal != "isc" ? normal.substr(2) : normal;
}

std::optional<icu::UnicodeSet> WithValue(UProperty property, const std::string& name) {
  const std::int32_t value = u_getPropertyValueEnum(
      property == UCHAR_SCRIPT_EXTENSIONS ? UCHAR_SCRIPT : property, name.c_str());
  if (value == UCHAR_INVALID_CODE) return std::nullopt;
  icu::UnicodeSet set = WithProperty(property, value);
  // ICU also knows scripts that Unicode does not encode.
  return set.isEmpty() != 0 ? std::nullopt : std::optional(set);
}

std::optional<icu::UnicodeSet> GeneralCategory(const std::string& name) {
  if (name == "any") return icu::UnicodeSet(0, UCHAR_MAX_VALUE);
  if (name == "ascii") return PosixClass(name);
  if (name == "assigned") return WithProperty(UCHAR_GENERAL_CATEGORY, U_UNASSIGNED).complement();
  return WithValue(UCHAR_GENERAL_CATEGORY_MASK, name);
}

// Returns the characters of a Unicode version, such as "6.1" or "v61".
std::optional<icu::UnicodeSet> AssignedIn(std::string version) {
  if (version.size() > 2 && version.starts_with('v')) {
    version = version.substr(1, version.size() - 2) + '.' + version.back();
  }
  if (version.find('.') == std::string::npos ||
      version.find_first_not_of("0123456789.") != std::string::npos) {
    return std::nullopt;
  }
  icu::UnicodeSet set;
  UErrorCode error = U_ZERO_ERROR;
  set.applyPropertyAlias(u"age", icu::UnicodeString::fromUTF8(version), error);
  return U_FAILURE(error) != 0 ? std::nullopt : std::optional(set);
}

}  // namespace

icu::UnicodeSet PerlClass(char letter, bool is_unicode) {
  if (!is_unicode) return *PosixClass(letter == 'd' ? "digit" : letter == 's' ? "space" : "word");
  static const icu::UnicodeSet kDigits = WithProperty(UCHAR_GENERAL_CATEGORY_MASK, U_GC_ND_MASK);
  static const icu::UnicodeSet kWord =
      WithProperty(UCHAR_GENERAL_CATEGORY_MASK, U_GC_M_MASK | U_GC_ND_MASK | U_GC_PC_MASK)
          .addAll(WithProperty(UCHAR_ALPHABETIC))
          .addAll(WithProperty(UCHAR_JOIN_CONTROL));
  if (letter == 's') return WithProperty(UCHAR_WHITE_SPACE);
  return letter == 'd' ? kDigits : kWord;
}

std::optional<icu::UnicodeSet> PosixClass(std::string_view name) {
  // Each two characters are the ends of a range.
  static constexpr std::array<std::pair<std::string_view, std::string_view>, 14> kClasses = {
      {{"alnum", "09AZaz"},
       {"alpha", "AZaz"},
       {"ascii", {"\0\x7F", 2}},
       {"blank", "\t\t  "},
       {"cntrl", {"\0\x1F\x7F\x7F", 4}},
       {"digit", "09"},
       {"graph", "!~"},
       {"lower", "az"},
       {"print", " ~"},
       {"punct", "!/:@[`{~"},
       {"space", "\t\r  "},
       {"upper", "AZ"},
       {"word", "09AZ__az"},
       {"xdigit", "09AFaf"}}};
  for (const auto& [known, ends] : kClasses) {
    if (known != name) continue;
    icu::UnicodeSet set;
    for (std::size_t i = 0; i < ends.size(); i += 2) set.add(ends[i], ends[i + 1]);
    return set;
  }
  return std::nullopt;
}

std::optional<icu::UnicodeSet> UnicodeClass(std::string_view query) {
  const std::size_t separator = query.find_first_of(":=");
  const std::string name = NormalizeName(query.substr(0, separator));
  const UProperty property = u_getPropertyEnum(name.c_str());
  if (separator == std::string_view::npos) {
    const bool is_posix = property >= UCHAR_POSIX_ALNUM && property <= UCHAR_POSIX_XDIGIT;
    if (property >= UCHAR_BINARY_START && property < UCHAR_INT_START && !is_posix) {
      return WithProperty(property).removeAllStrings();
    }
    const std::optional<icu::UnicodeSet> category = GeneralCategory(name);
    return category ? category : WithValue(UCHAR_SCRIPT, name);
  }
  const std::string value = NormalizeName(query.substr(separator + 1));
  switch (property) {
    case UCHAR_GENERAL_CATEGORY: return GeneralCategory(value);
    case UCHAR_AGE: return AssignedIn(value);
    case UCHAR_SCRIPT:
    case UCHAR_SCRIPT_EXTENSIONS:
    case UCHAR_GRAPHEME_CLUSTER_BREAK:
    case UCHAR_SENTENCE_BREAK:
    case UCHAR_WORD_BREAK: return WithValue(property, value);
    default: return std::nullopt;
  }
}

void AddOtherCases(icu::UnicodeSet* set, bool is_unicode) {
  // ICU visits every member, so it gets only the few thousand that can have another case.
  static const icu::UnicodeSet kCased = WithProperty(UCHAR_CASE_SENSITIVE);
  icu::UnicodeSet cased = *set;
  if (cased.size() > kCased.getRangeCount()) cased.retainAll(kCased);
  if (!is_unicode) cased.retain(0, 0x7F);
  cased.closeOver(USET_CASE_INSENSITIVE).removeAllStrings();
  if (!is_unicode) cased.retain(0, 0x7F);
  set->addAll(cased);
}

}  // namespace rutile::cop::regexp
