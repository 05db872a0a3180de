// IF, CASE, IFNULL and COALESCE. Each argument is computed only for the rows that get to it.
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// Conditions and values in turn, and perhaps a last value for all other rows.
template <class T>
class Case final : public Function {
 public:
  using Value = T;
  using Function::Function;
  static std::optional<Kind> Argument(std::size_t place, std::size_t count) {
    if (count == 0) return std::nullopt;
    return place % 2 == 0 && place + 1 < count ? Kind::kInt : KindOf<T>();
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    open_.assign(rows.begin(), rows.end());
    std::size_t place = 0;
    for (; place + 1 < arguments().size(); place += 2) {
      const Column& condition = arguments()[place]->Evaluate(batch, open_);
      chosen_.clear();
      std::erase_if(open_, [&](std::uint32_t row) {
        const bool holds = !condition.is_null(row) && condition.values<Int>()[row] != 0;
        if (holds) chosen_.push_back(row);
        return holds;
      });
      Take(*arguments()[place + 1], batch, chosen_, result);
    }
    if (place < arguments().size()) return Take(*arguments()[place], batch, open_, result);
    for (const std::uint32_t row : open_) result.SetNull(row);
  }

  static void Take(Expression& from, const Batch& batch, Rows rows, Column& result) {
    const Column& values = from.Evaluate(batch, rows);
    for (const std::uint32_t row : rows) result.SetFrom(row, values, row);
  }

  std::vector<std::uint32_t> open_;
  std::vector<std::uint32_t> chosen_;
};

template <class T>
class IfNull : public Function {
 public:
  using Value = T;
  using Function::Function;
  static std::optional<Kind> Argument(std::size_t /*place*/, std::size_t count) {
    return count > 0 ? std::optional(KindOf<T>()) : std::nullopt;
  }

 protected:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    open_.assign(rows.begin(), rows.end());
    for (const ExpressionPtr& argument : arguments()) {
      const Column& values = argument->Evaluate(batch, open_);
      std::erase_if(open_, [&](std::uint32_t row) {
        result.SetFrom(row, values, row);
        return !values.is_null(row);
      });
    }
  }

 private:
  std::vector<std::uint32_t> open_;
};

// Likewise, but all dates get the same digits of a second.
template <class T>
class Coalesce final : public IfNull<T> {
 public:
  using IfNull<T>::IfNull;

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    IfNull<T>::Compute(batch, rows, result);
    if constexpr (std::is_same_v<T, DateTime>) {
      for (const std::uint32_t row : rows) {
        const DateTime time = result.values<T>()[row];
        if (!result.is_null(row)) {
          result.Set(row, DateTime(time.civil(), time.type(), this->type().scale));
        }
      }
    }
  }
};

}  // namespace

void AddControl(Signatures* all) {
  all->AddForAllKinds<Case>(tipb::IfInt, "if");
  all->AddForAllKinds<Case>(tipb::CaseWhenInt, "case");
  all->AddForAllKinds<IfNull>(tipb::IfNullInt, "ifnull");
  all->AddForAllKinds<Coalesce>(tipb::CoalesceInt, "coalesce");
}

}  // namespace rutile::cop
