#pragma once

#include <array>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace rutile::cmd {

// Returns the beginnings of a key and a value, quoted and safe to print.
std::string DescribePair(std::string_view key, std::string_view value);

// Finds a pair that is unlike all the others, such as a header, a footer or an error message, in a
// stream of any length and in constant memory.
//
// Each pair has a few traits, such as whether its key has a digit. A trait sets pairs apart if it
// is the same throughout the input, except in short runs at the ends or in one run in between. In
// data of mixed shapes a trait changes often, and then says nothing.
//
// Not thread-safe.
class OddPairFinder {
 public:
  // Without `compares_content`, only the separator can set a pair apart.
  explicit OddPairFinder(bool compares_content) : compares_content_(compares_content) {}

  void Add(std::string_view key, std::string_view value, bool is_split_at_space);

  // Describes an odd pair among those so far, or returns an empty string.
  std::string Describe() const;
  bool is_mostly_split_at_spaces() const;

 private:
  enum Trait : std::uint8_t {
    kSplitAtSpace,
    kKeyHasDigit,
    kKeyHasLetter,
    kKeyHasPunctuation,
    kKeyIsCapitalized,
    kKeyBeginsWithPunctuation,
    kValueHasDigit,
    kValueBeginsWithLetter,
    kTraitCount,
  };
  using Traits = std::bitset<kTraitCount>;

  struct Example {
    std::uint64_t number = 0;  // The first pair has the number 1.
    Traits traits = {};
    std::string text = {};
  };
  // How one trait has varied.
  struct History {
    std::uint64_t earlier_pairs_with_trait = 0;  // It excludes the current run.
    std::uint64_t changes = 0;
    std::array<Example, 2> first = {};  // The first pair without the trait, and the first with it.
  };

  static Traits TraitsOf(std::string_view key, std::string_view value, bool is_split_at_space);
  std::uint64_t PairsWith(std::size_t trait) const;
  // Returns the first of the few pairs that `trait` sets apart, or null.
  const Example* SetApartBy(std::size_t trait) const;
  // Decides whether a pair that `trait` sets apart differs by more than chance.
  bool IsOdd(const Example& example, std::size_t trait) const;

  const bool compares_content_;
  std::uint64_t pairs_ = 0;
  Traits last_ = {};
  std::uint64_t run_ = 0;  // This many pairs at the end have the traits `last_`.
  std::array<History, kTraitCount> histories_ = {};
};

}  // namespace rutile::cmd
