// The control flow functions: IF, CASE, IFNULL and COALESCE. Each argument is evaluated only for
// the rows that reach it.
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

// Implements IF and CASE. The arguments alternate between conditions and values, and may end with
// an ELSE value.
template <class T>
class Case final : public Function {
 public:
  using Value = T;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    if (count == 0) return std::nullopt;
    return RoleOf(index, count) == ArgumentRole::kCondition ? EvalType::kInt : EvalTypeOf<T>();
  }
  static ArgumentRole RoleOf(std::size_t index, std::size_t count) {
    return index % 2 == 0 && index + 1 < count ? ArgumentRole::kCondition : ArgumentRole::kBranch;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    pending_rows_.assign(rows.begin(), rows.end());
    std::size_t index = 0;
    for (; index + 1 < arguments().size(); index += 2) {
      const Column& condition = arguments()[index]->Evaluate(batch, pending_rows_);
      chosen_.clear();
      std::erase_if(pending_rows_, [&](std::uint32_t row) {
        const bool holds = !condition.is_null(row) && condition.values<Int>()[row] != 0;
        if (holds) chosen_.push_back(row);
        return holds;
      });
      EvaluateBranch(*arguments()[index + 1], batch, chosen_, result);
    }
    if (index < arguments().size())
      return EvaluateBranch(*arguments()[index], batch, pending_rows_, result);
    for (const std::uint32_t row : pending_rows_) result.SetNull(row);
  }

  static void EvaluateBranch(Expression& from, const Batch& batch, Rows rows, Column& result) {
    const Column& values = from.Evaluate(batch, rows);
    for (const std::uint32_t row : rows) result.SetFrom(row, values, row);
  }

  std::vector<std::uint32_t> pending_rows_;
  std::vector<std::uint32_t> chosen_;
};

// Returns the first argument that is not NULL.
template <class T>
class IfNull final : public Function {
 public:
  using Value = T;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t /*index*/, std::size_t count) {
    return count > 0 ? std::optional(EvalTypeOf<T>()) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    pending_rows_.assign(rows.begin(), rows.end());
    for (const ExpressionPtr& argument : arguments()) {
      const Column& values = argument->Evaluate(batch, pending_rows_);
      std::erase_if(pending_rows_, [&](std::uint32_t row) {
        result.SetFrom(row, values, row);
        return !values.is_null(row);
      });
    }
  }

  std::vector<std::uint32_t> pending_rows_;
};

}  // namespace

void AddControl(Signatures* all) {
  all->AddForAllEvalTypes<Case>(tipb::IfInt, tipb::IfJson, std::nullopt, "if");
  all->AddForAllEvalTypes<Case>(tipb::CaseWhenInt, tipb::CaseWhenJson, std::nullopt, "case");
  all->AddForAllEvalTypes<IfNull>(tipb::IfNullInt, tipb::IfNullJson, std::nullopt, "ifnull");
  all->AddForAllEvalTypes<IfNull>(tipb::CoalesceInt, tipb::CoalesceJson, std::nullopt, "coalesce");
}

}  // namespace rutile::cop
