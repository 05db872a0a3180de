#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "cop/expr/regexp/nfa.h"

namespace rutile::cop::regexp {

// A lazy DFA: a cache of the steps of an NFA in one direction.
//
// A state is a list of threads and the kind of the last character. A known transition costs one
// table lookup, and an unknown one a step of the NFA. A full cache is emptied, so memory is bounded
// and a search takes time linear in its text.
//
// Not thread-safe: it belongs to one Regexp.
template <Direction kDirection>
class Dfa {
 public:
  Dfa(Nfa& nfa, Context& context)
      : nfa_(nfa), context_(context), memory_(context.memory()), key_(context.memory()) {}

  // Reads valid UTF-8 from offset `from` toward `to`. Returns the last offset at which the NFA has
  // matched, or the first if `wants_any`. Returns nullopt if there is none or the request has
  // failed.
  std::optional<std::size_t> Scan(StringRef text, std::size_t from, std::size_t to, bool wants_any);

 private:
  // The last character's Neighbor, followed by the threads.
  using Key = std::vector<std::uint32_t>;

  // A transition is the offset of its target's row in `table_`, combined with these flags.
  static constexpr std::uint32_t kMatched = 1U << 29;  // A match has ended before the symbol.
  static constexpr std::uint32_t kDead = 1U << 30;  // No thread is left, or the request has failed.
  static constexpr std::uint32_t kUnknown = 1U << 31;

  std::uint32_t Start(Neighbor previous);
  // Returns a transition, which it computes if necessary. That invalidates all other rows.
  std::uint32_t Follow(std::uint32_t row, std::uint32_t symbol);
  // Returns the row of the state in `key_`, or kDead.
  std::uint32_t Intern();

  Nfa& nfa_;
  Context& context_;
  Reservation memory_;  // Covers the next three fields.
  std::map<Key, std::uint32_t> rows_;
  std::vector<const Key*> keys_;      // The keys in `rows_`, in the order of their rows.
  std::vector<std::uint32_t> table_;  // A row has a transition for each symbol.
  std::array<std::optional<std::uint32_t>, kNeighborCount> starts_ = {};
  Scratch<std::uint32_t> key_;
};

}  // namespace rutile::cop::regexp
