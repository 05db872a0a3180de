// = <> < <= > >= <=> and IN.
#include <algorithm>
#include <compare>

#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// Of the first argument and another. Integers may differ in sign.
template <class T>
std::partial_ordering Order(const Function& call, const T& a, const T& b, std::size_t place = 1) {
  if constexpr (std::is_same_v<T, Int>) {
    return Widen(a, call.argument_type(0)) <=> Widen(b, call.argument_type(place));
  } else {
    return CompareValues(a, b, call.type());
  }
}

// By the outcomes for which it holds.
template <bool kLess, bool kEqual, bool kGreater>
struct Relation {
  template <class T>
  static std::optional<Int> Holds(const Function& call, const T& a, const T& b) {
    const std::partial_ordering order = Order(call, a, b);
    return Truth((kLess && std::is_lt(order)) || (kEqual && std::is_eq(order)) ||
                 (kGreater && std::is_gt(order)));
  }
  template <class T>
  using Of = Binary<&Holds<T>>;
};

// What the functions here have in common that take values of one kind and tell a truth.
template <class T>
class Predicate : public Function {
 public:
  using Value = Int;
  static constexpr bool kCollates = std::is_same_v<T, Text>;
  using Function::Function;
};

template <class T>
class NullSafeEqual final : public Predicate<T> {
 public:
  using Predicate<T>::Predicate;
  static std::optional<Kind> Argument(std::size_t /*place*/, std::size_t count) {
    return count == 2 ? std::optional(KindOf<T>()) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& a = this->arguments()[0]->Evaluate(batch, rows);
    const Column& b = this->arguments()[1]->Evaluate(batch, rows);
    for (const std::uint32_t row : rows) {
      const bool is_equal = a.is_null(row) || b.is_null(row)
                                ? a.is_null(row) == b.is_null(row)
                                : std::is_eq(Order(*this, a.values<T>()[row], b.values<T>()[row]));
      result.Set(row, Truth(is_equal));
    }
  }
};

// A list may have thousands of constants, so these are sorted and searched.
template <class T>
class In final : public Predicate<T> {
 public:
  explicit In(Call call) : Predicate<T>(std::move(call)) {
    for (std::size_t place = 1; place < this->arguments().size(); ++place) {
      const Column* constant = this->arguments()[place]->constant();
      if (constant == nullptr) {
        others_.push_back(place);
      } else if (constant->is_null(0)) {
        lists_null_ = true;
      } else {
        constants_.push_back(KeyOf(constant->values<T>()[0], place));
      }
    }
    std::ranges::stable_sort(constants_, Less());
  }
  static std::optional<Kind> Argument(std::size_t /*place*/, std::size_t count) {
    return count >= 2 ? std::optional(KindOf<T>()) : std::nullopt;
  }

 private:
  using Key = std::conditional_t<std::is_same_v<T, Int>, Wide, T>;

  Key KeyOf(const T& value, std::size_t place) const {
    if constexpr (std::is_same_v<T, Int>) return Widen(value, this->argument_type(place));
    return value;
  }
  auto Less() const {
    return [this](const Key& a, const Key& b) {
      return std::is_lt(CompareValues(a, b, this->type()));
    };
  }

  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& sought = this->arguments()[0]->Evaluate(batch, rows);
    const std::vector<T>& values = sought.values<T>();
    open_.clear();
    for (const std::uint32_t row : rows) {
      if (sought.is_null(row)) {
        result.SetNull(row);
      } else if (std::ranges::binary_search(constants_, KeyOf(values[row], 0), Less())) {
        result.Set(row, Truth(true));
      } else {
        result.Set(row, lists_null_ ? std::nullopt : std::optional(Truth(false)));
        open_.push_back(row);
      }
    }
    for (const std::size_t place : others_) {
      const Column& listed = this->arguments()[place]->Evaluate(batch, open_);
      std::erase_if(open_, [&](std::uint32_t row) {
        if (listed.is_null(row)) {
          result.SetNull(row);
          return false;
        }
        if (std::is_neq(Order(*this, values[row], listed.values<T>()[row], place))) return false;
        result.Set(row, Truth(true));
        return true;
      });
    }
  }

  std::vector<Key> constants_;
  bool lists_null_ = false;
  std::vector<std::size_t> others_;  // Places of arguments.
  std::vector<std::uint32_t> open_;  // Rows that are not found yet.
};

}  // namespace

void AddComparisons(Signatures* all) {
  all->AddForAllKinds<Relation<true, false, false>::Of>(tipb::LTInt, "lt");
  all->AddForAllKinds<Relation<true, true, false>::Of>(tipb::LEInt, "le");
  all->AddForAllKinds<Relation<false, false, true>::Of>(tipb::GTInt, "gt");
  all->AddForAllKinds<Relation<false, true, true>::Of>(tipb::GEInt, "ge");
  all->AddForAllKinds<Relation<false, true, false>::Of>(tipb::EQInt, "eq");
  all->AddForAllKinds<Relation<true, false, true>::Of>(tipb::NEInt, "ne");
  all->AddForAllKinds<NullSafeEqual>(tipb::NullEQInt, "nulleq");
  all->AddForAllKinds<In>(tipb::InInt, "in");
}

}  // namespace rutile::cop
