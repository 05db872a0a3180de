#include "cop/expr/regexp/nfa.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/utf8.h"
#include "cop/expr/regexp/scanner.h"

namespace rutile::cop::regexp {
namespace {

// This covers both directions. TiKV's limit of 10 MiB admits about 330,000 states for each.
constexpr std::size_t kMaxInstructions = std::size_t{1} << 20;

bool IsAnchored(const Node& node) {
  switch (node.kind) {
    case Node::Kind::kAssertion: return node.value == kTextStart;
    case Node::Kind::kAlternation: return std::ranges::all_of(node.children, IsAnchored);
    case Node::Kind::kGroup:
    case Node::Kind::kSequence: return !node.children.empty() && IsAnchored(node.children.front());
    default: return false;
  }
}

}  // namespace

Nfa::Nfa(Context& context)
    : context_(context),
      memory_(context.memory()),
      program_(context.memory()),
      stack_(context.memory()),
      threads_{Scratch<std::uint32_t>(context.memory()), Scratch<std::uint32_t>(context.memory())},
      visited_(context.memory()),
      branches_(context.memory()) {}

bool Nfa::Compile(const Tree& tree) {
  const std::uint32_t match = Add(Op::kMatch, 0, 0);
  reverse_entry_ = Emit(tree.root, Direction::kBackward, match);
  search_entry_ = match_entry_ = Emit(tree.root, Direction::kForward, match);
  if (!IsAnchored(tree.root) && !context_.has_failed()) {
    const Node skipped = Node::Repeat(Node::Set(kAnyCharacter), {.is_greedy = false});
    search_entry_ = Emit(skipped, Direction::kForward, match_entry_);
    FindPrefix(tree);
  }
  return !context_.has_failed() && stack_.Resize(program_.size()) &&
         alphabet_.Build(tree, context_, memory_);
}

std::uint32_t Nfa::Add(Op op, std::uint64_t argument, std::uint32_t next) {
  if (program_.size() == kMaxInstructions) {
    context_.Fail({.code = kErrorCode,
                   .message = fmt::format("Invalid regexp pattern: it compiles to more than {} "
                                          "instructions; lower its repetition counts",
                                          kMaxInstructions)});
    return 0;
  }
  program_.Push({.op = op, .next = next, .argument = argument});
  return static_cast<std::uint32_t>(program_.size() - 1);
}

std::uint32_t Nfa::Emit(const Node& node, Direction direction, std::uint32_t next) {
  if (!context_.CheckTimeAfter(1)) return 0;
  const std::vector<Node>& children = node.children;
  const bool is_forward = direction == Direction::kForward;
  switch (node.kind) {
    case Node::Kind::kSet: return Add(Op::kSet, node.value, next);
    case Node::Kind::kAssertion: return Add(Op::kAssert, node.value, next);
    case Node::Kind::kRepeat: return EmitRepeat(node, direction, next);
    case Node::Kind::kGroup:
      if (!is_forward) return Emit(children.front(), direction, next);
      next = Add(Op::kSave, 2 * node.value - 1, next);
      return Add(Op::kSave, 2 * node.value - 2, Emit(children.front(), direction, next));
    case Node::Kind::kSequence:
      for (std::size_t i = 0; i < children.size(); ++i) {
        next = Emit(children[is_forward ? children.size() - 1 - i : i], direction, next);
      }
      return next;
    case Node::Kind::kAlternation: break;
  }
  std::uint32_t others = Emit(children.back(), direction, next);
  for (std::size_t i = children.size() - 1; i > 0 && !context_.has_failed(); --i) {
    others = Add(Op::kSplit, others, Emit(children[i - 1], direction, next));
  }
  return others;
}

std::uint32_t Nfa::EmitRepeat(const Node& node, Direction direction, std::uint32_t next) {
  const Node& child = node.children.front();
  const Repetition& counts = node.repetition;
  const auto either = [&](std::uint32_t body) {
    return counts.is_greedy ? Add(Op::kSplit, next, body) : Add(Op::kSplit, body, next);
  };
  std::uint32_t first = next;
  std::uint32_t copies = counts.min;
  if (counts.max == Repetition::kUnbounded) {
    const std::uint32_t loop = either(0);
    first = Emit(child, direction, loop);
    if (context_.has_failed()) return 0;
    if (counts.is_greedy) {
      program_.items()[loop].next = first;
    } else {
      program_.items()[loop].argument = first;
    }
    // If x can be empty, x* must become (x+)? for an empty round to keep its priority.
    if (copies == 0) return child.may_be_empty ? either(first) : loop;
    --copies;
  } else {
    for (std::uint32_t i = counts.min; i < counts.max && !context_.has_failed(); ++i) {
      first = either(Emit(child, direction, first));
    }
  }
  for (; copies > 0 && !context_.has_failed(); --copies) first = Emit(child, direction, first);
  return first;
}

void Nfa::FindPrefix(const Tree& tree) {
  constexpr std::size_t kEnoughBytes = 8;
  for (Instruction at = program_.items()[match_entry_];
       at.op != Op::kMatch && at.op != Op::kSplit && prefix_.size() < kEnoughBytes;
       at = program_.items()[at.next]) {
    if (at.op != Op::kSet) continue;
    const CharacterSet& set = tree.sets[at.argument];
    if (set.size() != 2 || set[0] + 1 != set[1]) return;
    std::array<char, kMaxCharacterBytes> bytes = {};
    prefix_.append(bytes.data(), WriteCharacter(set[0], bytes.data()));
  }
}

bool Nfa::Step(Direction direction, std::span<const std::uint32_t> threads, Neighbor previous,
               std::uint32_t symbol, Scratch<std::uint32_t>& out, std::size_t slot_count,
               std::uint32_t offset) {
  const bool is_forward = direction == Direction::kForward;
  const Neighbor coming = alphabet_.neighbor(symbol);
  const std::uint64_t position = is_forward ? Between(previous, coming) : Between(coming, previous);
  const std::span<Instruction> program = program_.items();
  const std::span<Deferred> stack = stack_.items();
  std::size_t depth = 0;
  std::size_t visits = 1;
  bool has_matched = false;
  // Executes an instruction, and returns whether its path goes on within this step.
  const auto execute = [&](Instruction& at) {
    if (std::exchange(at.last_step, step_) == step_) return false;
    ++visits;
    const auto argument = static_cast<std::uint32_t>(at.argument);
    switch (at.op) {
      case Op::kMatch: has_matched = true; return false;
      case Op::kAssert: return (at.argument & position) != 0;
      case Op::kSplit: stack[depth++] = {kUnset, argument}; return true;
      case Op::kSave:
        if (argument < slot_count)
          stack[depth++] = {argument, std::exchange(slots_[argument], offset)};
        return true;
      case Op::kSet: break;
    }
    if (at.argument == kAnyCharacter || alphabet_.IsInSet(symbol, argument)) {
      out.Push(at.next);
      for (std::size_t i = 0; i < slot_count; ++i) out.Push(slots_[i]);
    }
    return false;
  };
  ++step_;
  while ((depth > 0 || !threads.empty()) && !(has_matched && is_forward)) {
    std::uint32_t index = 0;
    if (depth == 0) {
      index = threads.front();
      std::copy_n(threads.begin() + 1, slot_count, slots_.begin());
      threads = threads.subspan(1 + slot_count);
    } else if (const Deferred deferred = stack[--depth]; deferred.slot == kUnset) {
      index = deferred.value;
    } else {
      slots_[deferred.slot] = deferred.value;
      continue;
    }
    while (execute(program[index])) index = program[index].next;
  }
  context_.CheckTimeAfter(visits);
  return has_matched;
}

void Nfa::Backtrack(StringRef text, StringRef match) {
  const auto begin = static_cast<std::size_t>(match.data() - text.data());
  const std::span<const Instruction> program = program_.items();
  const std::size_t pairs = program.size() * (match.size() + 1);
  visited_.Clear();
  if (!context_.CheckTimeAfter(pairs) || !visited_.Resize(pairs / 64 + 1)) return;
  slots_.fill(kUnset);
  std::size_t depth = 0;
  for (std::uint32_t index = match_entry_, offset = 0; program[index].op != Op::kMatch;) {
    if (depth == branches_.size() && !branches_.Resize(2 * depth + 16)) return;
    const std::span<Branch> branches = branches_.items();
    const Instruction& at = program[index];
    const auto argument = static_cast<std::uint32_t>(at.argument);
    const std::size_t pair = offset * program.size() + index;
    std::uint64_t& bits = visited_.items()[pair / 64];
    bool goes_on = (bits >> pair % 64 & 1) == 0 && (at.op != Op::kSet || offset < match.size());
    bits |= std::uint64_t{1} << pair % 64;
    if (goes_on && at.op == Op::kSet) {
      const Utf8Character character = FirstCharacter(match.substr(offset));
      goes_on = alphabet_.IsInSet(alphabet_.SymbolOf(character.code_point), argument);
      offset += character.size;
    } else if (goes_on && at.op == Op::kSplit) {
      branches[depth++] = {{kUnset, argument}, offset};
    } else if (goes_on && at.op == Op::kAssert) {
      goes_on = (at.argument &
                 Between(alphabet_.neighbor(alphabet_.SymbolBefore(text, begin + offset)),
                         alphabet_.neighbor(alphabet_.SymbolAfter(text, begin + offset)))) != 0;
    } else if (goes_on && argument < slots_.size()) {
      branches[depth++] = {{argument, std::exchange(slots_[argument], offset)}, offset};
    }
    index = at.next;
    while (!goes_on) {
      if (depth == 0) return;
      const Branch& branch = branches[--depth];
      goes_on = branch.deferred.slot == kUnset;
      (goes_on ? index : slots_[branch.deferred.slot]) = branch.deferred.value;
      offset = branch.offset;
    }
  }
}

void Nfa::RunThreads(StringRef text, StringRef match, std::size_t slot_count) {
  const auto begin = static_cast<std::size_t>(match.data() - text.data());
  Scratch<std::uint32_t>* current = &threads_.front();
  Scratch<std::uint32_t>* next = &threads_.back();
  current->Clear();
  for (std::size_t i = 0; i <= slot_count; ++i) current->Push(i == 0 ? match_entry_ : kUnset);
  std::uint32_t symbol = alphabet_.SymbolBefore(text, begin);
  for (std::size_t offset = 0;; offset += FirstCharacter(match.substr(offset)).size) {
    if (context_.has_failed()) return;
    const Neighbor previous = alphabet_.neighbor(symbol);
    symbol = alphabet_.SymbolAfter(text, begin + offset);
    next->Clear();
    Step(Direction::kForward, current->items(), previous, symbol, *next, slot_count,
         static_cast<std::uint32_t>(offset));
    if (offset == match.size()) break;
    std::swap(current, next);
  }
}

void Nfa::Capture(StringRef text, StringRef match, std::span<std::optional<StringRef>> groups) {
  constexpr std::size_t kMaxBacktrackingPairs = std::size_t{1} << 18;
  if (program_.size() * (match.size() + 1) <= kMaxBacktrackingPairs) {
    Backtrack(text, match);
  } else {
    RunThreads(text, match, 2 * groups.size());
  }
  if (context_.has_failed()) return;
  for (std::size_t i = 0; i < groups.size(); ++i) {
    const std::uint32_t first = slots_[2 * i];
    groups[i] = first == kUnset ? std::nullopt
                                : std::optional(match.substr(first, slots_[2 * i + 1] - first));
  }
}

}  // namespace rutile::cop::regexp
