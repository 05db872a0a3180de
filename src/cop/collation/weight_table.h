#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace rutile::cop {

// The maximum number of weights of one character.
inline constexpr std::size_t kMaxWeights = 8;

// The weights of one character. An ignorable character has none.
using Weights = std::span<const std::uint32_t>;
using WeightBuffer = std::array<std::uint32_t, kMaxWeights>;

// The elements of the generated files in tables/.
namespace tables {

enum RunKind : std::uint8_t {
  kRising,     // The value increases by one with each character.
  kSame,       // All characters have the same value.
  kAlternate,  // Like kRising, but the run contains only every second character.
};

// A range of characters with one value each.
struct Run {
  std::uint32_t first = 0;
  std::uint32_t last = 0;
  std::uint32_t value = 0;  // The value of `first`.
  RunKind kind = kRising;

  bool Contains(std::uint32_t character) const {
    if (character < first || character > last) return false;
    return kind != kAlternate || (character - first) % 2 == 0;
  }
  std::uint32_t ValueOf(std::uint32_t character) const {
    return kind == kSame ? value : value + (character - first);
  }
};

// A character with several weights, which zeros follow.
struct Expansion {
  std::uint32_t character = 0;
  std::array<std::uint16_t, kMaxWeights> weights = {};
};

// Characters whose weights are consecutive.
struct Sequence {
  std::uint32_t first_weight = 0;
  std::u32string_view characters;
};

}  // namespace tables

// Maps each character to its weights in one collation.
//
// An array that is indexed by code point locates the weights of the characters that were added. A
// rule computes those of all others, which keeps the array short. A character that is added again
// loses its earlier weights.
//
// Thread-safe once nothing is added anymore.
class WeightTable {
 public:
  // Computes the weights of a character in `buffer`.
  using Rule = Weights (*)(std::uint32_t character, WeightBuffer* buffer);

  explicit WeightTable(Rule rule);

  // REQUIRES: `weights` has at most kMaxWeights, and does not point into this table.
  void Add(std::uint32_t character, Weights weights);
  // In a run, the value zero makes a character ignorable if `zero_is_ignorable` is set.
  void Add(std::span<const tables::Run> runs, bool zero_is_ignorable = false);
  void Add(std::span<const tables::Expansion> expansions);
  void Add(std::span<const tables::Sequence> sequences);

  // The result may point into `buffer`.
  Weights Find(std::uint32_t character, WeightBuffer* buffer) const {
    if (character >= entries_.size() || entries_[character].is_added == 0) {
      return rule_(character, buffer);
    }
    const Entry entry = entries_[character];
    return {weights_.data() + entry.offset, entry.count};
  }

 private:
  // The position of a character's weights in weights_.
  struct Entry {
    std::uint32_t offset : 27 = 0;
    std::uint32_t count : 4 = 0;
    std::uint32_t is_added : 1 = 0;
  };

  Rule rule_;
  std::vector<Entry> entries_;
  std::vector<std::uint32_t> weights_;
};

}  // namespace rutile::cop
