#include "cop/collation/weight_table.h"

#include <algorithm>

namespace rutile::cop {

WeightTable::WeightTable(Rule rule) : rule_(rule) {
  // ASCII is too frequent to call the rule each time.
  WeightBuffer buffer = {};
  for (std::uint32_t character = 0; character < 0x80; ++character) {
    Add(character, rule(character, &buffer));
  }
}

void WeightTable::Add(std::uint32_t character, Weights weights) {
  if (character >= entries_.size()) entries_.resize(std::size_t{character} + 1);
  entries_[character] = {.offset = static_cast<std::uint32_t>(weights_.size()) & 0x7FFFFFF,
                         .count = static_cast<std::uint32_t>(weights.size()) & 0xF,
                         .is_added = 1};
  weights_.insert(weights_.end(), weights.begin(), weights.end());
}

void WeightTable::Add(std::span<const tables::Run> runs, bool zero_is_ignorable) {
  for (const tables::Run& run : runs) {
    for (std::uint32_t character = run.first; character <= run.last; ++character) {
      if (!run.Contains(character)) continue;
      const std::uint32_t weight = run.ValueOf(character);
      Add(character, weight == 0 && zero_is_ignorable ? Weights() : Weights(&weight, 1));
    }
  }
}

void WeightTable::Add(std::span<const tables::Expansion> expansions) {
  for (const tables::Expansion& expansion : expansions) {
    WeightBuffer weights = {};
    std::ranges::copy(expansion.weights, weights.begin());
    Add(expansion.character, Weights(weights.begin(), std::ranges::find(weights, 0U)));
  }
}

void WeightTable::Add(std::span<const tables::Sequence> sequences) {
  for (const tables::Sequence& sequence : sequences) {
    std::uint32_t weight = sequence.first_weight;
    for (const char32_t character : sequence.characters) {
      Add(character, Weights(&weight, 1));
      ++weight;
    }
  }
}

}  // namespace rutile::cop
