#pragma once

#include <re2/re2.h>

#include <memory>
#include <string>
#include <string_view>

namespace rutile::cmd {

// Returns a predicate for strings that begin with a match of `pattern`, ignoring case.
inline auto BeginsLike(const char* pattern) {
  return [regex = std::make_shared<RE2>(std::string("(?is)^(?:") + pattern + ")", RE2::Latin1)](
             std::string_view text) {
    return RE2::PartialMatch({text.data(), text.size()}, *regex);
  };
}

}  // namespace rutile::cmd
