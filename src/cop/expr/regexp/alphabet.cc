#include "cop/expr/regexp/alphabet.h"

#include <utility>

#include "base/utf8.h"
#include "cop/expr/regexp/classes.h"
#include "cop/expr/regexp/set_parser.h"

namespace rutile::cop::regexp {
namespace {

// Returns the characters that the pattern's assertions may tell apart. A later entry overrides.
std::vector<std::pair<Neighbor, CharacterSet>> NeighborSets(const Tree& tree) {
  std::vector<std::pair<Neighbor, CharacterSet>> sets = {{Neighbor::kLineFeed, {'\n', '\n' + 1}},
                                                         {Neighbor::kReturn, {'\r', '\r' + 1}}};
  if (tree.has_word_boundary) {
    sets.emplace_back(Neighbor::kOtherWord, ToCharacterSet(PerlClass('w', /*is_unicode=*/true)));
    sets.emplace_back(Neighbor::kAsciiWord, ToCharacterSet(PerlClass('w', /*is_unicode=*/false)));
  }
  return sets;
}

}  // namespace

template <class Visit>
void Alphabet::ForEachInterval(const CharacterSet& set, Context& context, const Visit& visit) {
  if (set.empty()) return;
  std::size_t interval = IntervalOf(set.front());
  if (!context.CheckTimeAfter(IntervalOf(set.back()) - interval)) return;
  for (std::size_t i = 1; i < set.size(); ++i) {
    for (; starts_[interval] < set[i]; ++interval) {
      if (i % 2 == 1) visit(symbols_[interval]);
    }
  }
}

bool Alphabet::Build(const Tree& tree, Context& context, Reservation& memory) {
  const std::vector<std::pair<Neighbor, CharacterSet>> neighbors = NeighborSets(tree);
  const auto for_each_set = [&](const auto& visit) {
    for (const CharacterSet& set : tree.sets) visit(set);
    for (const auto& neighbor : neighbors) visit(neighbor.second);
  };
  // This covers all the vectors that have an entry for each interval or symbol, while they grow.
  constexpr std::size_t kBytesPerInterval = 64;
  starts_ = {0};
  for_each_set([&](const CharacterSet& set) {
    if (!memory.Grow(kBytesPerInterval * set.size()) || !context.CheckTimeAfter(starts_.size()))
      return;
    const auto middle = starts_.insert(starts_.end(), set.begin(), set.end());
    std::inplace_merge(starts_.begin(), middle, starts_.end());
    starts_.erase(std::unique(starts_.begin(), starts_.end()), starts_.end());
  });
  if (context.has_failed()) return false;

  // This is partition refinement: each set splits the symbols that it covers only in part.
  struct Part {
    std::size_t size = 0;      // The number of the symbol's intervals.
    std::size_t covered = 0;   // How many of them the current set has yet to move.
    std::uint32_t target = 0;  // The symbol that they move to, or zero until that is decided.
  };
  std::vector<Part> parts = {{}, {.size = starts_.size()}};
  parts.reserve(1 + starts_.size());
  symbols_.assign(starts_.size(), 1);
  for_each_set([&](const CharacterSet& set) {
    ForEachInterval(set, context, [&](std::uint32_t symbol) { ++parts[symbol].covered; });
    ForEachInterval(set, context, [&](std::uint32_t& symbol) {
      Part& part = parts[symbol];
      if (part.target == 0 && part.covered == part.size) part.target = symbol;
      if (part.target == 0) {
        part.target = static_cast<std::uint32_t>(parts.size());
        part.size -= part.covered;
        parts.push_back({.size = part.covered});
      }
      symbol = part.target;
      if (--part.covered == 0) part.target = 0;
    });
  });

  for (std::uint32_t c = 0; c < ascii_.size(); ++c) ascii_[c] = symbols_[IntervalOf(c)];
  neighbors_.assign(parts.size(), Neighbor::kOther);
  neighbors_[kEnd] = Neighbor::kNone;
  for (const auto& neighbor : neighbors) {
    ForEachInterval(neighbor.second, context,
                    [&](std::uint32_t symbol) { neighbors_[symbol] = neighbor.first; });
  }
  if (context.has_failed() || !memory.Grow(tree.sets.size() * size() / 8)) return false;
  members_.resize(tree.sets.size() * size());
  for (std::size_t set = 0; set < tree.sets.size(); ++set) {
    ForEachInterval(tree.sets[set], context,
                    [&](std::uint32_t symbol) { members_[set * size() + symbol] = true; });
  }
  return !context.has_failed();
}

std::uint32_t Alphabet::SymbolBefore(StringRef text, std::size_t offset) const {
  return offset == 0 ? kEnd : SymbolAfter(text, PreviousOffset(text, offset));
}

std::uint32_t Alphabet::SymbolAfter(StringRef text, std::size_t offset) const {
  return offset == text.size() ? kEnd : SymbolOf(FirstCharacter(text.substr(offset)).code_point);
}

}  // namespace rutile::cop::regexp
