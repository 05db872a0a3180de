#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <vector>

#include "cop/context.h"
#include "cop/expr/regexp/tree.h"

namespace rutile::cop::regexp {

// Divides Unicode into symbols, which are the classes of characters that one pattern cannot tell
// apart. The automata read symbols, so \w costs them no more than a literal. It is immutable once
// it is built.
class Alphabet {
 public:
  // The symbol beyond either end of the text. It is in no set.
  static constexpr std::uint32_t kEnd = 0;

  // Charges the tables to `memory`. Returns false if the request has failed.
  bool Build(const Tree& tree, Context& context, Reservation& memory);

  std::size_t size() const { return neighbors_.size(); }
  std::uint32_t SymbolOf(std::uint32_t code_point) const {
    return code_point < ascii_.size() ? ascii_[code_point] : symbols_[IntervalOf(code_point)];
  }
  // These two functions return the symbols on either side of a character boundary in valid UTF-8.
  std::uint32_t SymbolBefore(StringRef text, std::size_t offset) const;
  std::uint32_t SymbolAfter(StringRef text, std::size_t offset) const;

  Neighbor neighbor(std::uint32_t symbol) const { return neighbors_[symbol]; }
  // Returns whether the tree's set with this index has the characters of `symbol`.
  bool IsInSet(std::uint32_t symbol, std::size_t set) const {
    return members_[set * size() + symbol];
  }

 private:
  std::size_t IntervalOf(std::uint32_t code_point) const {
    return static_cast<std::size_t>(std::ranges::upper_bound(starts_, code_point) -
                                    starts_.begin() - 1);
  }
  // Calls `visit` with a reference to the symbol of each interval in `set`.
  template <class Visit>
  void ForEachInterval(const CharacterSet& set, Context& context, const Visit& visit);

  // The first code point of each interval that no set divides, and that interval's symbol.
  std::vector<std::uint32_t> starts_;
  std::vector<std::uint32_t> symbols_;
  std::array<std::uint32_t, 128> ascii_ = {};
  std::vector<Neighbor> neighbors_;
  std::vector<bool> members_;
};

// Returns the offset of the character before `offset` in valid UTF-8. REQUIRES: there is one.
inline std::size_t PreviousOffset(StringRef text, std::size_t offset) {
  do {
    --offset;
  } while ((text[offset] & 0xC0) == 0x80);
  return offset;
}

}  // namespace rutile::cop::regexp
