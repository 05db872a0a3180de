#include "cop/expr/regexp/regexp.h"

#include <utility>

#include "cop/expr/regexp/dfa.h"
#include "cop/expr/regexp/pattern_parser.h"
#include "cop/expr/string/results.h"

namespace rutile::cop {

struct Regexp::Automata {
  explicit Automata(Context& context)
      : nfa(context), forward(nfa, context), backward(nfa, context) {}

  regexp::Nfa nfa;
  regexp::Dfa<regexp::Direction::kForward> forward;
  regexp::Dfa<regexp::Direction::kBackward> backward;
};

Regexp::Regexp(Context& context) : context_(context), memory_(context.memory()) {}

Regexp::~Regexp() = default;

bool Regexp::Compile(StringRef pattern, regexp::Flags flags) {
  if (context_.has_failed()) return false;
  if (automata_ != nullptr && flags == flags_ && pattern == pattern_) return true;
  automata_ = nullptr;
  if (pattern.empty()) {
    context_.Fail({.code = regexp::kErrorCode, .message = "Empty pattern is invalid in regexp"});
  }
  if (!RequireUtf8(context_, pattern) || !context_.CheckTime() ||
      !memory_.GrowTo(sizeof(Automata) + 2 * pattern.size())) {
    return false;
  }
  Reservation tree_memory(context_.memory());
  const std::optional<regexp::Tree> tree =
      regexp::ParsePattern(pattern, flags, context_, tree_memory);
  auto automata = std::make_unique<Automata>(context_);
  if (!tree || !automata->nfa.Compile(*tree)) return false;
  automata_ = std::move(automata);
  pattern_ = pattern;
  flags_ = flags;
  return true;
}

std::optional<std::size_t> Regexp::FindEnd(StringRef text, std::size_t from, bool wants_any) {
  from = text.find(automata_->nfa.prefix(), from);
  if (from == StringRef::npos) return std::nullopt;
  return automata_->forward.Scan(text, from, text.size(), wants_any);
}

bool Regexp::Search::Advance(std::int64_t count) {
  std::size_t from = 0;
  for (; count > 0; --count) {
    from = end_.value_or(0);
    std::optional<std::size_t> found = regexp_.FindEnd(text_, from, /*wants_any=*/false);
    if (found && found == end_) {
      if (from == text_.size()) return false;
      from += FirstCharacter(text_.substr(from)).size;
      found = regexp_.FindEnd(text_, from, /*wants_any=*/false);
    }
    if (!found) return false;
    end_ = found;
  }
  Automata& automata = *regexp_.automata_;
  const std::optional<std::size_t> start =
      automata.backward.Scan(text_, end(), from, /*wants_any=*/false);
  if (!start) return false;
  groups_[0] = text_.substr(*start, end() - *start);
  if (wanted_groups_ > 1) {
    automata.nfa.Capture(text_, *groups_[0], std::span(groups_).subspan(1, wanted_groups_ - 1));
  }
  return !regexp_.context_.has_failed();
}

}  // namespace rutile::cop
