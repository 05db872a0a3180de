#include "transfer/formats/odd_pairs.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/printable.h"

namespace rutile::cmd {
namespace {

// The traits depend only on this many bytes of a key or value.
constexpr std::size_t kTraitBytes = 32;
constexpr std::uint64_t kMaxOddRun = 10;
// Among fewer pairs, a single trait too often differs by chance.
constexpr std::uint64_t kMinPairsForOneTrait = 10;

constexpr auto kIsDigit = [](char c) { return c >= '0' && c <= '9'; };
constexpr auto kIsUpper = [](char c) { return c >= 'A' && c <= 'Z'; };
// Any byte beyond ASCII counts as a letter, and so does the underscore of a column's name.
constexpr auto kIsLetter = [](char c) {
  return (c >= 'a' && c <= 'z') || kIsUpper(c) || c == '_' || static_cast<std::uint8_t>(c) > 127;
};
constexpr auto kIsPunctuation = [](char c) { return !kIsDigit(c) && !kIsLetter(c); };

}  // namespace

std::string DescribePair(std::string_view key, std::string_view value) {
  constexpr std::size_t kShownBytes = 60;
  const auto show = [](std::string_view bytes) {
    return Printable(bytes.substr(0, 2 * kShownBytes), kShownBytes);
  };
  return fmt::format("key '{}', value '{}'", show(key), show(value));
}

OddPairFinder::Traits OddPairFinder::TraitsOf(std::string_view key, std::string_view value,
                                              bool is_split_at_space) {
  Traits traits;
  traits[kSplitAtSpace] = is_split_at_space;
  key = key.substr(0, kTraitBytes);
  traits[kKeyHasDigit] = std::ranges::any_of(key, kIsDigit);
  traits[kKeyHasLetter] = std::ranges::any_of(key, kIsLetter);
  traits[kKeyHasPunctuation] = std::ranges::any_of(key, kIsPunctuation);
  traits[kKeyIsCapitalized] = !key.empty() && kIsUpper(key.front());
  traits[kKeyBeginsWithPunctuation] = !key.empty() && kIsPunctuation(key.front());
  traits[kValueHasDigit] = std::ranges::any_of(value.substr(0, kTraitBytes), kIsDigit);
  traits[kValueBeginsWithLetter] = !value.empty() && kIsLetter(value.front());
  return traits;
}

void OddPairFinder::Add(std::string_view key, std::string_view value, bool is_split_at_space) {
  const Traits traits = compares_content_ ? TraitsOf(key, value, is_split_at_space)
                                          : TraitsOf({}, {}, is_split_at_space);
  if (++pairs_ > 1 && traits == last_) {
    ++run_;
    return;
  }
  for (std::size_t trait = 0; trait < kTraitCount; ++trait) {
    History& history = histories_[trait];
    history.earlier_pairs_with_trait = PairsWith(trait);
    history.changes += pairs_ > 1 && traits[trait] != last_[trait] ? 1U : 0U;
    Example& first = history.first[traits[trait] ? 1 : 0];
    if (first.number == 0) first = {pairs_, traits, DescribePair(key, value)};
  }
  last_ = traits;
  run_ = 1;
}

std::uint64_t OddPairFinder::PairsWith(std::size_t trait) const {
  return histories_[trait].earlier_pairs_with_trait + (last_[trait] ? run_ : 0);
}

bool OddPairFinder::is_mostly_split_at_spaces() const {
  return 2 * PairsWith(kSplitAtSpace) > pairs_;
}

const OddPairFinder::Example* OddPairFinder::SetApartBy(std::size_t trait) const {
  const History& history = histories_[trait];
  const bool is_rare = 2 * PairsWith(trait) < pairs_;
  const std::uint64_t few = is_rare ? PairsWith(trait) : pairs_ - PairsWith(trait);
  if (few == 0 || pairs_ - few < std::max<std::uint64_t>(3, few + 1)) return nullptr;
  // A program uses one separator, so the other is odd wherever it appears.
  if (trait != kSplitAtSpace && (history.changes > 2 || few > kMaxOddRun)) return nullptr;
  return &history.first[is_rare ? 1 : 0];
}

bool OddPairFinder::IsOdd(const Example& example, std::size_t trait) const {
  if (trait == kSplitAtSpace) return true;
  int key_traits = 0;
  int value_traits = 0;
  for (std::size_t other = kKeyHasDigit; other < kTraitCount; ++other) {
    const Example* const apart = SetApartBy(other);
    if (apart == nullptr || apart->traits[other] != example.traits[other]) continue;
    ++(other < kValueHasDigit ? key_traits : value_traits);
  }
  const Traits& traits = example.traits;
  const bool is_header = example.number == 1 && !traits[kKeyHasDigit] &&
                         !traits[kKeyHasPunctuation] && !traits[kValueHasDigit] &&
                         traits[kValueBeginsWithLetter];
  if (is_header) return true;
  const bool is_at_an_end = example.number == 1 || last_[trait] == traits[trait];
  if (!is_at_an_end) return key_traits >= 2 && pairs_ >= kMinPairsForOneTrait;
  // Any sentence can be split at a space, so there its value alone may give it away.
  if (key_traits == 0 && !traits[kSplitAtSpace]) return false;
  return pairs_ >= kMinPairsForOneTrait || (key_traits >= 1 && key_traits + value_traits >= 2);
}

std::string OddPairFinder::Describe() const {
  for (std::size_t trait = 0; trait < kTraitCount; ++trait) {
    const Example* const example = SetApartBy(trait);
    if (example == nullptr || !IsOdd(*example, trait)) continue;
    const char* const how = trait != kSplitAtSpace   ? "is unlike the others"
                            : example->traits[trait] ? "lacks the tab that most others have"
                                                     : "has a tab, unlike most others";
    return fmt::format("pair {} ({}) {}; if it is a header, a footer or a message, remove it",
                       example->number, example->text, how);
  }
  return {};
}

}  // namespace rutile::cmd
