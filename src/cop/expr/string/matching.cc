// The functions that match a value against others: LIKE, STRCMP, FIELD and its inverse, ELT.
#include <compare>
#include <type_traits>
#include <vector>

#include "cop/expr/signatures.h"
#include "cop/expr/string/variadic.h"

namespace rutile::cop {
namespace {

std::optional<Int> MatchesLikePattern(const Function& call, const StringRef& text,
                                      const StringRef& pattern, const Int& escape) {
  return BoolToInt(call.type().collation.Matches(text, pattern, static_cast<char>(escape),
                                                 [&call] { return call.context().CheckTime(); }));
}

std::optional<Int> OrderOfStrings(const Function& call, const StringRef& a, const StringRef& b) {
  const std::strong_ordering order = call.type().collation.Compare(a, b);
  return BoolToInt(std::is_gt(order)) - BoolToInt(std::is_lt(order));
}

// Implements FIELD: the position of the first argument among the others, or 0. It is never NULL.
template <class T>
class FieldPosition final : public Variadic<Int> {
 public:
  static constexpr bool kUsesCollation = std::is_same_v<T, StringRef>;
  using Variadic::Variadic;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count >= 2 ? std::optional(EvalTypeOf<T>()) : std::nullopt;
  }

 private:
  std::optional<Int> ComputeRow(ArgumentRow row) override {
    const std::optional<T> wanted = row.Get<T>(0);
    for (std::size_t index = 1; wanted && index < row.size(); ++index) {
      const std::optional<T> candidate = row.Get<T>(index);
      if (candidate && AreEqual(*wanted, *candidate)) return static_cast<Int>(index);
    }
    return 0;
  }

  bool AreEqual(const T& a, const T& b) const {
    if constexpr (kUsesCollation) {
      return context().CheckTimeAfter(a.size() + b.size()) &&
             std::is_eq(type().collation.Compare(a, b));
    } else {
      // Like TiDB, this compares the bits of integers, whatever their signedness.
      return a == b;
    }
  }
};

// Implements ELT. The first argument is the position of the string to return among the others. A
// string is evaluated only for the rows that choose it.
class Elt final : public Function {
 public:
  using Value = StringRef;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    if (count < 2) return std::nullopt;
    return index == 0 ? EvalType::kInt : EvalType::kString;
  }
  static ArgumentRole RoleOf(std::size_t index, std::size_t /*count*/) {
    return index == 0 ? ArgumentRole::kValue : ArgumentRole::kBranch;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& position = arguments()[0]->Evaluate(batch, rows);
    const std::vector<Int>& positions = position.values<Int>();
    for (const std::uint32_t row : rows) result.SetNull(row);
    for (std::size_t index = 1; index < arguments().size(); ++index) {
      chosen_.clear();
      for (const std::uint32_t row : rows) {
        if (!position.is_null(row) && positions[row] == static_cast<Int>(index)) {
          chosen_.push_back(row);
        }
      }
      const Column& values = arguments()[index]->Evaluate(batch, chosen_);
      for (const std::uint32_t row : chosen_) result.SetFrom(row, values, row);
    }
  }

  std::vector<std::uint32_t> chosen_;
};

}  // namespace

void AddStringMatching(Signatures* all) {
  all->Add<Strict<MatchesLikePattern>>(tipb::LikeSig, "like");
  all->Add<Strict<OrderOfStrings>>(tipb::Strcmp, "strcmp");
  all->Add<FieldPosition<Int>>(tipb::FieldInt, "field");
  all->Add<FieldPosition<double>>(tipb::FieldReal, "field");
  all->Add<FieldPosition<StringRef>>(tipb::FieldString, "field");
  all->Add<Elt>(tipb::Elt, "elt");
}

}  // namespace rutile::cop
