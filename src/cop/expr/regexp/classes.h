// The named character classes of regular expressions. Their Unicode data comes from ICU.
#pragma once

#include <unicode/uniset.h>

#include <optional>
#include <string_view>

namespace rutile::cop::regexp {

// Returns the class \d, \s or \w for its lowercase `letter`.
icu::UnicodeSet PerlClass(char letter, bool is_unicode);
// Returns the ASCII class [:name:], if there is one.
std::optional<icu::UnicodeSet> PosixClass(std::string_view name);
// Returns the class \p{query}, if there is one. The query is a name, or a property and its value.
std::optional<icu::UnicodeSet> UnicodeClass(std::string_view query);

// Adds the characters that equal a member of `set` under simple case folding.
void AddOtherCases(icu::UnicodeSet* set, bool is_unicode);

}  // namespace rutile::cop::regexp
