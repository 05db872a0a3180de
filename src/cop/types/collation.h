#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"

namespace rutile::cop {

// How texts compare. One that is not served compares bytes: ask before that decides an answer.
class Collation {
 public:
  Collation() = default;
  // MySQL's number, negated by a TiDB that heeds collations. One that does not compares bytes.
  explicit Collation(int id);

  bool is_served() const { return rule_ != Rule::kUnknown; }
  // Else kUnimplemented, with what to do.
  Status CheckServed() const;
  // A sort key is the text itself, but for spaces at its end.
  bool keeps_text() const { return rule_ == Rule::kBytes || rule_ == Rule::kPadded; }

  std::strong_ordering Compare(std::string_view a, std::string_view b) const;
  // Appends what is the same for texts that compare as equal.
  void PutKey(std::string_view text, std::string* out) const;
  // SQL's LIKE. Its time can grow with the product of both lengths, so it calls `may_continue` now
  // and then, if there is one, and gives up when that returns false.
  bool Matches(std::string_view text, std::string_view pattern, char escape,
               const std::function<bool()>& may_continue = {}) const;

 private:
  enum class Rule : std::uint8_t { kBytes, kPadded, kGeneral, kUnknown };

  std::uint32_t TakeWeight(std::string_view* text) const;

  int id_ = 0;
  Rule rule_ = Rule::kBytes;
  bool is_binary_ = true;  // Its values are bytes, not characters.
};

// Takes a character of UTF-8 from the front of a text that is not empty. A byte that begins none
// is U+FFFD.
std::uint32_t TakeCharacter(std::string_view* text);

// Of a character under utf8mb4_general_ci.
std::uint16_t GeneralWeight(std::uint32_t character);

}  // namespace rutile::cop
