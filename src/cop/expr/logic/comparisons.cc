// The comparison functions: =, <>, <, <=, >, >=, <=> and IN.
#include <algorithm>
#include <compare>

#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// Compares a value of the first argument with one of the argument at `index`. Integers may differ
// in signedness.
template <class T>
std::partial_ordering CompareArguments(const Function& call, const T& a, const T& b,
                                       std::size_t index = 1) {
  if constexpr (std::is_same_v<T, Int>) {
    return Widen(a, call.argument_type(0)) <=> Widen(b, call.argument_type(index));
  } else if constexpr (std::is_same_v<T, Json>) {
    return a <=> b;
  } else {
    return CompareValues(a, b, call.type());
  }
}

// A comparison operator, defined by the orderings for which it is true.
template <bool kLess, bool kEqual, bool kGreater>
struct Relation {
  template <class T>
  static std::optional<Int> Holds(const Function& call, const T& a, const T& b) {
    const std::partial_ordering order = CompareArguments(call, a, b);
    return BoolToInt((kLess && std::is_lt(order)) || (kEqual && std::is_eq(order)) ||
                     (kGreater && std::is_gt(order)));
  }
  template <class T>
  using Of = Strict<&Holds<T>>;
};

// The base of functions that take values of type `T` and return a boolean.
template <class T>
class Predicate : public Function {
 public:
  using Value = Int;
  static constexpr bool kUsesCollation = std::is_same_v<T, StringRef>;
  using Function::Function;
};

template <class T>
class NullSafeEqual final : public Predicate<T> {
 public:
  using Predicate<T>::Predicate;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count == 2 ? std::optional(EvalTypeOf<T>()) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& a = this->arguments()[0]->Evaluate(batch, rows);
    const Column& b = this->arguments()[1]->Evaluate(batch, rows);
    for (const std::uint32_t row : rows) {
      const bool is_equal =
          a.is_null(row) || b.is_null(row)
              ? a.is_null(row) == b.is_null(row)
              : std::is_eq(CompareArguments(*this, a.values<T>()[row], b.values<T>()[row]));
      result.Set(row, BoolToInt(is_equal));
    }
  }
};

// Implements IN. A list may have thousands of constants, so they are sorted once and
// binary-searched. As in TiDB, the other items are evaluated even for rows that already match.
template <class T>
class In final : public Predicate<T> {
 public:
  explicit In(Call call) : Predicate<T>(std::move(call)) {
    for (std::size_t index = 1; index < this->arguments().size(); ++index) {
      const Column* constant = this->arguments()[index]->constant();
      if (constant == nullptr) {
        non_constants_.push_back(index);
      } else if (constant->is_null(0)) {
        has_null_constant_ = true;
      } else {
        constants_.push_back(KeyOf(constant->values<T>()[0], index));
      }
    }
    std::ranges::stable_sort(constants_, Less());
  }
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count >= 2 ? std::optional(EvalTypeOf<T>()) : std::nullopt;
  }
  static ArgumentRole RoleOf(std::size_t index, std::size_t /*count*/) {
    return index == 0 ? ArgumentRole::kValue : ArgumentRole::kListItem;
  }

 private:
  using Key = std::conditional_t<std::is_same_v<T, Int>, Int128, T>;

  Key KeyOf(const T& value, std::size_t index) const {
    if constexpr (std::is_same_v<T, Int>) return Widen(value, this->argument_type(index));
    return value;
  }
  auto Less() const {
    return [&](const Key& a, const Key& b) {
      if constexpr (std::is_same_v<T, StringRef>) {
        return std::is_lt(this->type().collation.CompareAsKeys(a, b));
      } else if constexpr (std::is_same_v<T, Json>) {
        return a < b;
      } else {
        return std::is_lt(CompareValues(a, b, this->type()));
      }
    };
  }

  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& needle = this->arguments()[0]->Evaluate(batch, rows);
    const std::vector<T>& values = needle.values<T>();
    pending_rows_.clear();
    for (const std::uint32_t row : rows) {
      if (needle.is_null(row)) {
        result.SetNull(row);
      } else if (std::ranges::binary_search(constants_, KeyOf(values[row], 0), Less())) {
        result.Set(row, BoolToInt(true));
      } else {
        result.Set(row, has_null_constant_ ? std::nullopt : std::optional(BoolToInt(false)));
        pending_rows_.push_back(row);
      }
    }
    for (const std::size_t index : non_constants_) {
      const Column& listed = this->arguments()[index]->Evaluate(batch, rows);
      std::erase_if(pending_rows_, [&](std::uint32_t row) {
        if (listed.is_null(row)) {
          result.SetNull(row);
          return false;
        }
        const T& item = listed.values<T>()[row];
        if constexpr (ByteView<T>) {
          const std::size_t bytes = BytesOf(values[row]).size() + BytesOf(item).size();
          if (!this->context().CheckTimeAfter(bytes)) return false;
        }
        if (std::is_neq(CompareArguments(*this, values[row], item, index))) return false;
        result.Set(row, BoolToInt(true));
        return true;
      });
    }
  }

  std::vector<Key> constants_;
  bool has_null_constant_ = false;
  std::vector<std::size_t> non_constants_;   // The indexes of the other list elements.
  std::vector<std::uint32_t> pending_rows_;  // The rows without a match so far.
};

}  // namespace

void AddComparisons(Signatures* all) {
  all->AddForAllEvalTypes<Relation<true, false, false>::Of>(tipb::LTInt, tipb::LTJson,
                                                            tipb::LTVectorFloat32, "lt");
  all->AddForAllEvalTypes<Relation<true, true, false>::Of>(tipb::LEInt, tipb::LEJson,
                                                           tipb::LEVectorFloat32, "le");
  all->AddForAllEvalTypes<Relation<false, false, true>::Of>(tipb::GTInt, tipb::GTJson,
                                                            tipb::GTVectorFloat32, "gt");
  all->AddForAllEvalTypes<Relation<false, true, true>::Of>(tipb::GEInt, tipb::GEJson,
                                                           tipb::GEVectorFloat32, "ge");
  all->AddForAllEvalTypes<Relation<false, true, false>::Of>(tipb::EQInt, tipb::EQJson,
                                                            tipb::EQVectorFloat32, "eq");
  all->AddForAllEvalTypes<Relation<true, false, true>::Of>(tipb::NEInt, tipb::NEJson,
                                                           tipb::NEVectorFloat32, "ne");
  all->AddForAllEvalTypes<NullSafeEqual>(tipb::NullEQInt, tipb::NullEQJson,
                                         tipb::NullEQVectorFloat32, "nulleq");
  all->AddForAllEvalTypes<In>(tipb::InInt, tipb::InJson, std::nullopt, "in");
}

}  // namespace rutile::cop
