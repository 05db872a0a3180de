#include "cop/expr/regexp/pattern_parser.h"

#include <unicode/uchar.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "cop/expr/regexp/set_parser.h"

namespace rutile::cop::regexp {
namespace {

// Returns the assertion ^ or $. With the flag R, neither holds between \r and \n.
std::uint64_t LineBoundary(bool is_start, Flags flags) {
  if (!flags.is_multiline) return is_start ? kTextStart : kTextEnd;
  const std::uint64_t table = TruthTable([&](Neighbor before, Neighbor after) {
    const Neighbor outer = is_start ? before : after;
    return outer == Neighbor::kNone || outer == Neighbor::kLineFeed ||
           (flags.is_crlf && outer == Neighbor::kReturn);
  });
  return flags.is_crlf ? table & ~Between(Neighbor::kReturn, Neighbor::kLineFeed) : table;
}

// Parses a pattern by recursive descent. It is used once, on one thread.
class PatternParser {
 public:
  PatternParser(const Scanner& in, Reservation& memory) : in_(in), memory_(memory) {}

  Tree Parse() {
    tree_.root = ParseAlternation(0);
    if (in_.Skip(")")) in_.Fail("unopened group");
    return std::move(tree_);
  }

 private:
  Node ParseAlternation(int depth) {
    if (depth > kMaxNesting) in_.Fail("too deeply nested");
    const std::size_t size = in_.rest().size();
    std::vector<Node> branches;
    do {
      branches.push_back(ParseSequence(depth));
    } while (in_.Skip("|"));
    // Each level of groups may move all the nodes below it.
    if (!in_.context().CheckTimeAfter(size - in_.rest().size())) return {};
    return Node::Alternation(std::move(branches));
  }

  Node ParseSequence(int depth) {
    std::vector<Node> parts;
    for (in_.SkipIgnored(); !in_.is_done() && !in_.IsAt("|)"); in_.SkipIgnored()) {
      if (in_.IsAt("?*+{")) in_.Fail("nothing to repeat");
      std::optional<Node> part = in_.Skip("(") ? ParseGroup(depth + 1) : ParseLeaf();
      if (!part) continue;
      for (in_.SkipIgnored(); in_.IsAt("?*+{"); in_.SkipIgnored()) {
        part = Node::Repeat(*std::move(part), ParseRepetition());
        if (part->height > 2 * kMaxNesting) in_.Fail("too deeply nested");
      }
      parts.push_back(*std::move(part));
    }
    return in_.context().has_failed() ? Node() : Node::Sequence(std::move(parts));
  }

  Repetition ParseRepetition() {
    Repetition repetition;
    const std::uint32_t symbol = in_.Next();
    if (symbol == '?') repetition.max = 1;
    if (symbol == '+') repetition.min = 1;
    if (symbol == '{') {
      repetition.min = repetition.max = ParseCount();
      if (in_.Skip(",")) {
        in_.SkipIgnored();
        repetition.max = in_.IsAt("}") ? Repetition::kUnbounded : ParseCount();
      }
      if (!in_.Skip("}") || repetition.min > repetition.max) in_.Fail("invalid repetition");
      in_.SkipIgnored();
    }
    repetition.is_greedy = in_.Skip("?") == in_.flags().swaps_greed;
    return repetition;
  }

  std::uint32_t ParseCount() {
    constexpr std::string_view kDigits = "0123456789";
    in_.SkipSpace();
    if (!in_.IsAt(kDigits)) in_.Fail("invalid repetition");
    std::uint64_t count = 0;
    for (; in_.IsAt(kDigits); in_.SkipIgnored()) {
      count = 10 * count + (in_.Next() - '0');
      if (count > UINT32_MAX) in_.Fail("invalid repetition");
    }
    in_.SkipSpace();
    return std::min(static_cast<std::uint32_t>(count), Repetition::kUnbounded - 1);
  }

  // Parses what follows an opening parenthesis. Returns nullopt if that only sets flags.
  std::optional<Node> ParseGroup(int depth) {
    in_.SkipIgnored();
    if (in_.Skip("?=") || in_.Skip("?!") || in_.Skip("?<=") || in_.Skip("?<!")) {
      in_.Fail("unsupported look-around");
    }
    const Flags outer = in_.flags();
    bool captures = true;
    if (in_.Skip("?P<") || in_.Skip("?<")) {
      ParseGroupName();
    } else if (in_.Skip("?")) {
      ParseFlags();
      if (in_.Next() == ')') return std::nullopt;
      captures = false;
    }
    const std::uint64_t number = captures ? ++group_count_ : 0;
    Node body = ParseAlternation(depth);
    if (!in_.Skip(")")) in_.Fail("unclosed group");
    in_.flags() = outer;
    if (!captures) return body;
    return Node::Group(number, std::move(body));
  }

  // SQL cannot refer to a name, so it is only checked.
  void ParseGroupName() {
    const std::string_view name = in_.rest().substr(0, in_.rest().find('>'));
    if (name.empty() || !names_.insert(name).second) in_.Fail("empty or duplicate group name");
    for (bool is_first = true; !in_.is_done() && !in_.Skip(">"); is_first = false) {
      const auto c = static_cast<UChar32>(in_.Next());
      const bool may_follow =
          c == '.' || c == '[' || c == ']' || (U_GET_GC_MASK(c) & U_GC_N_MASK) != 0;
      if (c != '_' && u_isUAlphabetic(c) == 0 && (is_first || !may_follow)) {
        in_.Fail("invalid group name");
      }
    }
  }

  void ParseFlags() {
    constexpr std::u32string_view kLetters = U"imsRUux-";
    constexpr std::array kFields = {
        &Flags::ignores_case, &Flags::is_multiline, &Flags::dot_matches_newline, &Flags::is_crlf,
        &Flags::swaps_greed,  &Flags::is_unicode,   &Flags::is_verbose};
    std::array<bool, kLetters.size()> seen = {};
    const bool& is_clearing = seen.back();
    bool needs_letter = in_.IsAt(")");
    while (needs_letter || !in_.IsAt(":)")) {
      const std::size_t index = kLetters.find(in_.Next());
      if (index >= seen.size() || std::exchange(seen[index], true))
        return in_.Fail("invalid flags");
      needs_letter = index == kFields.size();
      if (!needs_letter) in_.flags().*kFields[index] = !is_clearing;
    }
  }

  Node ParseLeaf() {
    if (in_.IsAt("^$")) return Node::Assertion(LineBoundary(in_.Next() == '^', in_.flags()));
    if (in_.Skip("\\A")) return Node::Assertion(kTextStart);
    if (in_.Skip("\\z")) return Node::Assertion(kTextEnd);
    if (Scanner ahead = in_; ahead.Skip("\\") && ahead.IsAt("bB<>")) {
      return Node::Assertion(ParseWordBoundary());
    }
    const CharacterSet set = ParseSet(in_);
    const std::size_t bytes = set.size() * sizeof(set.front());
    in_.context().CheckTimeAfter(bytes);
    if (!set_indexes_.contains(set)) {
      if (!memory_.Grow(256 + 2 * bytes)) return {};
      set_indexes_.emplace(set, tree_.sets.size());
      tree_.sets.push_back(set);
    }
    return Node::Set(set_indexes_[set]);
  }

  std::uint64_t ParseWordBoundary() {
    tree_.has_word_boundary = true;
    const auto is_word = [this](Neighbor it) {
      return it == Neighbor::kAsciiWord || (it == Neighbor::kOtherWord && in_.flags().is_unicode);
    };
    const std::uint64_t before = TruthTable([&](Neighbor it, Neighbor) { return is_word(it); });
    const std::uint64_t after = TruthTable([&](Neighbor, Neighbor it) { return is_word(it); });
    if (in_.Skip("\\B")) return ~(before ^ after);
    if (in_.Skip("\\<")) return ~before & after;
    if (in_.Skip("\\>")) return before & ~after;
    in_.Skip("\\b");
    // Braces that hold no name are a repetition.
    Scanner ahead = in_;
    const bool has_braces = ahead.Skip("{");
    ahead.SkipIgnored();
    if (!has_braces || !ahead.IsAt("se")) return before ^ after;
    const std::string name = in_.NextArgument(0);
    if (name == "start") return ~before & after;
    if (name == "end") return before & ~after;
    if (name == "start-half") return ~before;
    if (name != "end-half") in_.Fail("unknown word boundary");
    return ~after;
  }

  Scanner in_;
  Reservation& memory_;
  Tree tree_;
  std::map<CharacterSet, std::size_t> set_indexes_;  // The inverse of `tree_.sets`.
  std::set<std::string_view> names_;
  std::uint64_t group_count_ = 0;
};

}  // namespace

std::optional<Tree> ParsePattern(std::string_view pattern, Flags flags, Context& context,
                                 Reservation& memory) {
  // A byte becomes at most one node, which moves from a half-empty vector to a growing one.
  if (!memory.Grow(5 * sizeof(Node) * (1 + pattern.size()))) return std::nullopt;
  Tree tree = PatternParser(Scanner(pattern, flags, context), memory).Parse();
  if (context.has_failed()) return std::nullopt;
  return tree;
}

}  // namespace rutile::cop::regexp
