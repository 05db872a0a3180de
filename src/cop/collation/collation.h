#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "base/utf8.h"
#include "cop/collation/charset.h"

namespace rutile::cop {

// A MySQL collation, which defines how strings compare.
//
// A collation gives each character a sequence of weights, and orders strings by their sort keys:
// the weights of all their characters. Results are TiDB's, for invalid UTF-8 too. A collation that
// TiDB does not have compares bytes, so call CheckSupported() before that can affect a result.
//
// An immutable value type. The first use of a collation builds its tables, which threads share.
class Collation {
 public:
  // Constructs the collation `binary`.
  Collation();
  // `id` is MySQL's collation id, which TiDB negates if its new collation framework is enabled.
  // Without that framework, all collations compare bytes.
  explicit Collation(int id);

  bool is_supported() const;
  // Returns kUnimplemented if the collation is not supported.
  Status CheckSupported() const;

  Charset charset() const;
  // Returns whether the collation's name ends in _ci.
  bool is_case_insensitive() const;
  // Returns whether a string's sort key is the string itself, except for trailing spaces.
  bool sort_key_is_value() const;

  // As in TiDB, a case-insensitive collation finds two strings equal once it reaches an invalid
  // byte. That is not transitive, so sort only with algorithms that tolerate it, like stable_sort.
  std::strong_ordering Compare(std::string_view a, std::string_view b) const;
  // Like Compare(), but a total order in which strings are equal only if their sort keys are.
  std::strong_ordering CompareAsKeys(std::string_view a, std::string_view b) const;
  // Appends the sort key of `text`, which is identical for valid strings that compare equal.
  void AppendSortKey(std::string_view text, std::string* out) const;
  // Like AppendSortKey(), but trailing spaces count even in a PAD SPACE collation.
  void AppendUntrimmedSortKey(std::string_view text, std::string* out) const;
  // Returns an upper bound of the size of the sort key of a string of `bytes`.
  std::size_t MaxSortKeyBytes(std::size_t bytes) const;
  // Implements SQL's LIKE. Its time can grow with the product of both lengths, so it periodically
  // calls `may_continue`, if that is set, and gives up when it returns false.
  bool Matches(std::string_view text, std::string_view pattern, char escape,
               const std::function<bool()>& may_continue = {}) const;

 private:
  struct Definition;

  // Returns null if TiDB has no collation with MySQL's `id`.
  static const Definition* FindDefinition(std::int64_t id);

  int id_;
  const Definition* definition_;  // Never null.
};

}  // namespace rutile::cop
