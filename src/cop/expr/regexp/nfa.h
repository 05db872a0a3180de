#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cop/context.h"
#include "cop/expr/regexp/alphabet.h"
#include "cop/expr/regexp/tree.h"
#include "cop/expr/scratch.h"

namespace rutile::cop::regexp {

// A replacement can refer to the whole match and to nine groups.
inline constexpr std::size_t kMaxGroups = 10;

enum class Direction : std::uint8_t { kForward, kBackward };

// A Thompson NFA for a pattern and for its reverse, and the Pike VM that runs it.
//
// The VM advances a list of threads, in the order of their priority, by one symbol at a time. A
// step visits each instruction at most once, and counts toward the request's time limit.
//
// Not thread-safe: it belongs to one Regexp.
class Nfa {
 public:
  explicit Nfa(Context& context);

  // Returns false if the request has failed. It is called once, before any other method.
  bool Compile(const Tree& tree);

  const Alphabet& alphabet() const { return alphabet_; }
  // Returns the bytes that every match starts with, if it need not be at the start of the text.
  StringRef prefix() const { return prefix_; }
  // Returns the first instruction. A forward search may skip characters before its match.
  std::uint32_t entry(Direction direction) const {
    return direction == Direction::kForward ? search_entry_ : reverse_entry_;
  }

  // Advances `threads` over `symbol`, which they read after `previous`, and appends the survivors
  // to `out`. A thread is an instruction's index and `slot_count` offsets of groups. Returns
  // whether a thread has matched before the symbol. Going forward, that ends all threads of lower
  // priority.
  bool Step(Direction direction, std::span<const std::uint32_t> threads, Neighbor previous,
            std::uint32_t symbol, Scratch<std::uint32_t>& out, std::size_t slot_count = 0,
            std::uint32_t offset = 0);

  // Sets `groups`, which start with group 1, for `match`, a part of `text` that a search has found.
  void Capture(StringRef text, StringRef match, std::span<std::optional<StringRef>> groups);

 private:
  enum class Op : std::uint8_t { kMatch, kSet, kAssert, kSave, kSplit };
  struct Instruction {
    Op op = Op::kMatch;
    std::uint32_t next = 0;
    // The index of a set, a truth table, a slot, or the less preferred successor of a split.
    std::uint64_t argument = 0;
    std::uint64_t last_step = 0;  // The step that has visited it last.
  };
  // What a step does after its current path: it restores `slot` to `value`, or, without a slot,
  // follows the instruction `value`.
  struct Deferred {
    std::uint32_t slot = 0;
    std::uint32_t value = 0;
  };
  // The same for Backtrack(), whose paths resume at different offsets.
  struct Branch {
    Deferred deferred = {};
    std::uint32_t offset = 0;
  };
  static constexpr std::uint32_t kUnset = UINT32_MAX;
  // This takes the place of a set's index, and stands for all characters.
  static constexpr std::uint64_t kAnyCharacter = UINT64_MAX;

  // These functions add instructions that continue at `next`, and return the first of them.
  std::uint32_t Add(Op op, std::uint64_t argument, std::uint32_t next);
  std::uint32_t Emit(const Node& node, Direction direction, std::uint32_t next);
  std::uint32_t EmitRepeat(const Node& node, Direction direction, std::uint32_t next);
  void FindPrefix(const Tree& tree);

  // These two functions find the `slots_` of a match. Backtracking is faster, but needs a bit for
  // each pair of an instruction and an offset, so that it visits none twice.
  void Backtrack(StringRef text, StringRef match);
  void RunThreads(StringRef text, StringRef match, std::size_t slot_count);

  Context& context_;
  Reservation memory_;  // Covers the alphabet.
  Alphabet alphabet_;
  Scratch<Instruction> program_;
  std::uint32_t match_entry_ = 0;
  std::uint32_t search_entry_ = 0;
  std::uint32_t reverse_entry_ = 0;
  std::string prefix_;

  std::uint64_t step_ = 0;
  Scratch<Deferred> stack_;  // It has room for an entry for each instruction.
  // The offsets on the current path. After a forward step has matched, they are those of the match.
  std::array<std::uint32_t, 2 * (kMaxGroups - 1)> slots_ = {};
  std::array<Scratch<std::uint32_t>, 2> threads_;  // RunThreads() alternates between them.
  Scratch<std::uint64_t> visited_;
  Scratch<Branch> branches_;
};

}  // namespace rutile::cop::regexp
