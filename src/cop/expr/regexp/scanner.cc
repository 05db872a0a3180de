#include "cop/expr/regexp/scanner.h"

#include <fmt/core.h>
#include <unicode/uchar.h>

#include <algorithm>

#include "base/utf8.h"

namespace rutile::cop::regexp {

bool Scanner::Skip(std::string_view text) {
  if (!rest().starts_with(text)) return false;
  rest_.remove_prefix(text.size());
  return true;
}

void Scanner::SkipIgnored() {
  if (flags_.is_verbose) SkipSpace();
}

void Scanner::SkipSpace() {
  while (!is_done()) {
    if (flags_.is_verbose && IsAt("#")) {
      rest_.remove_prefix(std::min(rest_.find('\n'), rest_.size()));
    } else if (u_isUWhiteSpace(static_cast<UChar32>(FirstCharacter(rest_).code_point)) != 0) {
      Next();
    } else {
      return;
    }
  }
}

std::uint32_t Scanner::Next() {
  if (!is_done()) return ConsumeCharacter(&rest_);
  Fail("unexpected end");
  return 0;
}

std::string Scanner::NextArgument(int count) {
  SkipIgnored();
  const bool has_braces = Skip("{");
  std::string argument;
  for (SkipIgnored(); !context_.has_failed() && (has_braces ? !Skip("}") : count > 0);
       SkipIgnored()) {
    const char* const begin = rest_.data();
    Next();
    argument.append(begin, rest_.data());
    --count;
  }
  return argument;
}

void Scanner::Fail(std::string_view problem) const {
  if (context_.has_failed()) return;
  context_.Fail({.code = kErrorCode,
                 .message = fmt::format("Invalid regexp pattern: {} at character {} of '{}'",
                                        problem, CountCharacters({pattern_.data(), rest_.data()}),
                                        FirstCharacters(pattern_, 64))});
}

}  // namespace rutile::cop::regexp
