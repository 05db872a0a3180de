// The syntax tree of a regular expression, in which flags and classes are already resolved.
#pragma once

#include <cstdint>
#include <vector>

namespace rutile::cop::regexp {

// A set of code points, as the ascending points at which membership changes: [a-c] is {a, d}.
using CharacterSet = std::vector<std::uint32_t>;

// All that an assertion can know about the character on one side of a position.
enum class Neighbor : std::uint8_t { kNone, kLineFeed, kReturn, kAsciiWord, kOtherWord, kOther };
inline constexpr unsigned kNeighborCount = 6;

// An assertion, such as ^ or \b, is a truth table with one bit for each pair of neighbors.
constexpr std::uint64_t Between(Neighbor before, Neighbor after) {
  return std::uint64_t{1} << (static_cast<unsigned>(before) * kNeighborCount +
                              static_cast<unsigned>(after));
}

// Returns the truth table of `holds(before, after)`.
template <class Predicate>
constexpr std::uint64_t TruthTable(const Predicate& holds) {
  std::uint64_t table = 0;
  for (unsigned i = 0; i < kNeighborCount * kNeighborCount; ++i) {
    const auto before = static_cast<Neighbor>(i / kNeighborCount);
    const auto after = static_cast<Neighbor>(i % kNeighborCount);
    if (holds(before, after)) table |= Between(before, after);
  }
  return table;
}

inline constexpr std::uint64_t kTextStart =
    TruthTable([](Neighbor before, Neighbor /*after*/) { return before == Neighbor::kNone; });
inline constexpr std::uint64_t kTextEnd =
    TruthTable([](Neighbor /*before*/, Neighbor after) { return after == Neighbor::kNone; });

struct Repetition {
  static constexpr std::uint32_t kUnbounded = UINT32_MAX;

  std::uint32_t min = 0;
  std::uint32_t max = kUnbounded;
  bool is_greedy = true;

  bool operator==(const Repetition&) const = default;
};

// A part of a pattern. The default value matches the empty string. The factories simplify as Rust's
// regex crate does, because that can change which of several matches is preferred.
struct Node {
  enum class Kind : std::uint8_t { kSequence, kAlternation, kRepeat, kGroup, kSet, kAssertion };

  static Node Set(std::uint64_t index);
  static Node Assertion(std::uint64_t truth_table);
  static Node Group(std::uint64_t number, Node child);
  static Node Repeat(Node child, Repetition repetition);
  static Node Sequence(std::vector<Node> parts);
  // REQUIRES: there is a branch.
  static Node Alternation(std::vector<Node> branches);

  bool operator==(const Node&) const = default;

  Kind kind = Kind::kSequence;
  bool may_be_empty = true;
  bool is_always_empty = true;
  std::uint32_t height = 0;
  std::uint64_t value = 0;  // The index of a set, the number of a group, or a truth table.
  Repetition repetition = {};
  std::vector<Node> children = {};
};

struct Tree {
  Node root = {};
  std::vector<CharacterSet> sets = {};
  bool has_word_boundary = false;
};

}  // namespace rutile::cop::regexp
