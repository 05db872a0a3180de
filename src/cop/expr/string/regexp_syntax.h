// Bridges the small differences between the regular expressions of Go, which TiDB uses, and RE2.
#pragma once

#include <string>
#include <string_view>

#include "base/status.h"

namespace re2 {
class RE2;
}  // namespace re2

namespace rutile::cop {

// Returns a pattern that means to RE2 what `pattern` means to Go, and is no longer. Fails with Go's
// message for the errors that RE2 would not report.
Result<std::string> TranslateGoRegexp(std::string_view pattern);

// Returns Go's message for the syntax error of `program`, which was translated from `pattern`.
std::string DescribeRegexpError(const re2::RE2& program, std::string_view pattern);

}  // namespace rutile::cop
