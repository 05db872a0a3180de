#include "cop/expr/regexp/dfa.h"

#include <algorithm>
#include <utility>

#include "base/utf8.h"

namespace rutile::cop::regexp {

template <Direction kDirection>
std::optional<std::size_t> Dfa<kDirection>::Scan(StringRef text, std::size_t from, std::size_t to,
                                                 bool wants_any) {
  constexpr bool kIsForward = kDirection == Direction::kForward;
  const Alphabet& alphabet = nfa_.alphabet();
  std::uint32_t row = Start(alphabet.neighbor(kIsForward ? alphabet.SymbolBefore(text, from)
                                                         : alphabet.SymbolAfter(text, from)));
  std::optional<std::size_t> found;
  std::size_t offset = from;
  while (offset != to && row != kDead) {
    const std::size_t first = kIsForward ? offset : PreviousOffset(text, offset);
    const Utf8Character character = FirstCharacter({text.data() + first, text.size() - first});
    const std::uint32_t symbol = alphabet.SymbolOf(character.code_point);
    std::uint32_t next = table_[std::size_t{row} + symbol];
    if (next >= kMatched) [[unlikely]] {
      if (next == kUnknown) next = Follow(row, symbol);
      if ((next & kMatched) != 0) found = offset;
      next = found && wants_any ? kDead : next & ~kMatched;
    }
    row = next;
    offset = kIsForward ? first + character.size : first;
  }
  if (row != kDead) {
    const std::uint32_t symbol =
        kIsForward ? alphabet.SymbolAfter(text, to) : alphabet.SymbolBefore(text, to);
    if ((Follow(row, symbol) & kMatched) != 0) found = to;
  }
  return context_.CheckTimeAfter(1 + (kIsForward ? offset - from : from - offset)) ? found
                                                                                   : std::nullopt;
}

template <Direction kDirection>
std::uint32_t Dfa<kDirection>::Start(Neighbor previous) {
  std::optional<std::uint32_t>& start = starts_[static_cast<std::size_t>(previous)];
  if (!start) {
    key_.Clear();
    key_.Push(static_cast<std::uint32_t>(previous));
    key_.Push(nfa_.entry(kDirection));
    start = Intern();
  }
  return *start;
}

template <Direction kDirection>
std::uint32_t Dfa<kDirection>::Follow(std::uint32_t row, std::uint32_t symbol) {
  if (table_[row + symbol] != kUnknown) return table_[row + symbol];
  const std::span<const std::uint32_t> source = *keys_[row / nfa_.alphabet().size()];
  key_.Clear();
  key_.Push(static_cast<std::uint32_t>(nfa_.alphabet().neighbor(symbol)));
  const bool has_matched =
      nfa_.Step(kDirection, source.subspan(1), static_cast<Neighbor>(source.front()), symbol, key_);

  // A query that is short of memory gets a slower search instead of an error.
  constexpr std::size_t kMinCacheBytes = std::size_t{128} << 10;
  constexpr std::size_t kMaxCacheBytes = std::size_t{8} << 20;
  const bool is_full = memory_.bytes() > kMaxCacheBytes ||
                       (memory_.bytes() > kMinCacheBytes && context_.memory().IsTight());
  if (is_full) {
    rows_.clear();
    keys_ = std::vector<const Key*>();
    table_ = std::vector<std::uint32_t>();
    starts_ = {};
    memory_.Reset();
  }
  const std::uint32_t next = Intern() | (has_matched ? kMatched : 0);
  if (!is_full) table_[row + symbol] = next;
  return next;
}

template <Direction kDirection>
std::uint32_t Dfa<kDirection>::Intern() {
  const std::size_t width = nfa_.alphabet().size();
  // A vector takes three times its size while it grows.
  const std::size_t bytes = 128 + sizeof(std::uint32_t) * (key_.size() + 3 * width);
  if (key_.size() <= 1 || !context_.CheckTimeAfter(width) || !memory_.Grow(bytes)) return kDead;
  const auto [state, is_new] = rows_.try_emplace(Key(key_.items().begin(), key_.items().end()),
                                                 static_cast<std::uint32_t>(table_.size()));
  if (is_new) {
    keys_.push_back(&state->first);
    table_.resize(table_.size() + width, kUnknown);
  } else {
    memory_.Shrink(bytes);
  }
  return state->second;
}

template class Dfa<Direction::kForward>;
template class Dfa<Direction::kBackward>;

}  // namespace rutile::cop::regexp
