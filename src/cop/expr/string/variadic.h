#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "cop/expr/function.h"

namespace rutile::cop {

// The arguments of a call in one row of a batch. It does not own their columns.
class ArgumentRow {
 public:
  ArgumentRow(std::span<const Column* const> columns, std::uint32_t row)
      : columns_(columns), row_(row) {}

  std::size_t size() const { return columns_.size(); }
  // Returns nullopt for NULL. REQUIRES: `T` is the C++ type of that argument.
  template <class T>
  std::optional<T> Get(std::size_t index) const {
    const Column& column = *columns_[index];
    return column.is_null(row_) ? std::nullopt : std::optional(column.values<T>()[row_]);
  }

 private:
  std::span<const Column* const> columns_;
  std::uint32_t row_;
};

// The base of functions that take a variable number of arguments and need all of them. It evaluates
// the arguments for the batch, and then calls ComputeRow() for each row. Not thread-safe.
template <class R>
class Variadic : public Function {
 public:
  using Value = R;
  using Function::Function;

 private:
  // Returns nullopt for NULL.
  virtual std::optional<R> ComputeRow(ArgumentRow row) = 0;

  void Compute(const Batch& batch, Rows rows, Column& result) final {
    columns_.clear();
    for (const ExpressionPtr& argument : arguments()) {
      columns_.push_back(&argument->Evaluate(batch, rows));
    }
    for (const std::uint32_t row : rows) result.Set(row, ComputeRow(ArgumentRow(columns_, row)));
  }

  std::vector<const Column*> columns_;
};

}  // namespace rutile::cop
