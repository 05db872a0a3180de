#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::cop {

// A MySQL collation, which defines how strings compare. An unsupported collation compares bytes, so
// call CheckSupported() before a comparison can affect a result. An immutable value type.
class Collation {
 public:
  Collation() = default;
  // `id` is MySQL's collation id, which TiDB negates if its new collation framework is enabled.
  // Without that framework, all collations compare bytes.
  explicit Collation(int id);

  bool is_supported() const { return mode_ != Mode::kUnknown; }
  // Returns kUnimplemented, with advice for the user, if the collation is not supported.
  Status CheckSupported() const;
  // Returns whether a string's sort key is the string itself, except for trailing spaces.
  bool sort_key_is_value() const { return mode_ == Mode::kBytes || mode_ == Mode::kPadded; }

  std::strong_ordering Compare(std::string_view a, std::string_view b) const;
  // Appends the sort key of `text`, which is identical for strings that compare equal.
  void AppendSortKey(std::string_view text, std::string* out) const;
  // Implements SQL's LIKE. Its time can grow with the product of both lengths, so it periodically
  // calls `may_continue`, if that is set, and gives up when it returns false.
  bool Matches(std::string_view text, std::string_view pattern, char escape,
               const std::function<bool()>& may_continue = {}) const;

 private:
  // kPadded compares bytes but ignores trailing spaces. kGeneral also ignores case and accents.
  enum class Mode : std::uint8_t { kBytes, kPadded, kGeneral, kUnknown };

  // Removes the first character from `text` and returns its weight.
  std::uint32_t ConsumeWeight(std::string_view* text) const;

  int id_ = 0;
  Mode mode_ = Mode::kBytes;
  bool is_binary_ = true;  // If true, strings consist of bytes instead of characters.
};

// Removes the first UTF-8 character from `text` and returns its code point. An invalid byte is
// returned as U+FFFD. REQUIRES: `text` is not empty.
std::uint32_t ConsumeCharacter(std::string_view* text);

// Returns the weight of a code point in utf8mb4_general_ci.
std::uint16_t GeneralWeight(std::uint32_t character);

}  // namespace rutile::cop
