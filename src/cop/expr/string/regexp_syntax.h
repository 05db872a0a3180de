// Inspects regular expressions before RE2 parses them, mostly to bridge the small differences
// between its syntax and that of Go, which TiDB uses.
#pragma once

#include <cstddef>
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

// Returns whether `pattern` has more than `max_tokens` literals, classes and operators once its
// counted repetitions are written out.
bool RegexpExpandsBeyond(std::string_view pattern, std::size_t max_tokens);

// Returns Go's message for the syntax error of `program`, which was translated from `pattern`.
std::string DescribeRegexpError(const re2::RE2& program, std::string_view pattern);

}  // namespace rutile::cop
