#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <utility>

namespace rutile::cop {

// Matches `text` against a pattern of SQL's LIKE. `kConsume` removes the first character from a
// string and returns it, and `is_equivalent` decides whether two different characters match. See
// Collation::Matches() for `may_continue`.
template <std::uint32_t (*kConsume)(std::string_view*), class IsEquivalent>
bool MatchesLike(std::string_view text, std::string_view pattern, std::uint32_t escape,
                 const IsEquivalent& is_equivalent, const std::function<bool()>& may_continue) {
  constexpr std::size_t kStepsBetweenChecks = std::size_t{1} << 16;
  // The backtracking point: the text and the pattern after the last '%'. After a mismatch, that '%'
  // consumes one more character.
  std::optional<std::pair<std::string_view, std::string_view>> retry;
  for (std::size_t step = 1; !text.empty() || !pattern.empty(); ++step) {
    if (step % kStepsBetweenChecks == 0 && may_continue && !may_continue()) return false;
    if (!pattern.empty()) {
      std::uint32_t wanted = kConsume(&pattern);
      const bool is_wildcard = wanted != escape && (wanted == '%' || wanted == '_');
      if (wanted == escape && !pattern.empty()) wanted = kConsume(&pattern);
      if (is_wildcard && wanted == '%') {
        if (pattern.empty()) return true;
        retry.emplace(text, pattern);
        continue;
      }
      if (!text.empty()) {
        const std::uint32_t found = kConsume(&text);
        if (is_wildcard || found == wanted || is_equivalent(found, wanted)) continue;
      }
    }
    if (!retry || retry->first.empty()) return false;
    kConsume(&retry->first);
    text = retry->first;
    pattern = retry->second;
  }
  return true;
}

}  // namespace rutile::cop
