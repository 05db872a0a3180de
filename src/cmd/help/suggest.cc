#include "cmd/help/suggest.h"

#include <algorithm>
#include <map>
#include <set>

namespace rutile::cmd {
namespace {

// Returns how many insertions, deletions, substitutions and swaps of neighbors turn `a` into `b`.
std::size_t EditDistance(std::string_view a, std::string_view b) {
  std::vector<std::vector<std::size_t>> cost(a.size() + 1, std::vector<std::size_t>(b.size() + 1));
  for (std::size_t i = 0; i <= a.size(); ++i) {
    for (std::size_t j = 0; j <= b.size(); ++j) {
      if (i == 0 || j == 0) {
        cost[i][j] = i + j;
        continue;
      }
      cost[i][j] = std::min({cost[i - 1][j] + 1, cost[i][j - 1] + 1,
                             cost[i - 1][j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        cost[i][j] = std::min(cost[i][j], cost[i - 2][j - 2] + 1);
      }
    }
  }
  return cost[a.size()][b.size()];
}

}  // namespace

std::string DidYouMean(std::string_view word, const std::vector<std::string>& known) {
  constexpr std::size_t kMaxSuggestions = 3;
  constexpr std::size_t kMaxWordBytes = 64;
  if (word.size() > kMaxWordBytes) return "";
  const std::size_t letters = word.size() - std::min(word.find_first_not_of('-'), word.size());
  const std::size_t max_distance = letters < 5 ? 1 : 2;
  std::map<std::size_t, std::set<std::string>> by_distance;
  for (const std::string& name : known) {
    // An abbreviation counts as one mistake.
    const bool is_prefix = letters >= 2 && name.starts_with(word);
    const std::size_t distance = is_prefix ? 1 : EditDistance(word, name);
    if (distance <= max_distance) by_distance[distance].insert(name);
  }
  if (by_distance.empty()) return "";
  std::string text;
  std::size_t count = 0;
  for (const std::string& name : by_distance.begin()->second) {
    if (++count <= kMaxSuggestions)
      text += (count == 1 ? "; did you mean '" : " or '") + name + "'";
  }
  return text + "?";
}

}  // namespace rutile::cmd
