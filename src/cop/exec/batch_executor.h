#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cop/expr/expression.h"
#include "cop/types/column.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// A step of a plan above its scan: it takes batches and gives batches.
class Operator {
 public:
  explicit Operator(std::vector<FieldType> types) : types_(std::move(types)) {}
  virtual ~Operator() = default;

  // Of what it gives.
  const std::vector<FieldType>& types() const { return types_; }

  // The batch stays valid until Pull() has returned null.
  virtual void Push(const Batch& batch) = 0;
  // Nothing more is pushed.
  virtual void End() {}
  // What it has to give, at most `most` rows of those that it has kept; null: nothing just now.
  // Valid until the next call.
  virtual const Batch* Pull(std::size_t most) = 0;

  // How many more rows it can use.
  virtual std::uint64_t wanted() const { return UINT64_MAX; }
  virtual std::size_t kept_bytes() const { return 0; }

 private:
  const std::vector<FieldType> types_;
};

using OperatorPtr = std::unique_ptr<Operator>;

// Of the rows that `builder` has as its input.
Result<OperatorPtr> MakeSelection(const tipb::Selection& plan, ExpressionBuilder& builder);
Result<OperatorPtr> MakeProjection(const tipb::Projection& plan, ExpressionBuilder& builder);
Result<OperatorPtr> MakeLimit(const tipb::Limit& plan, ExpressionBuilder& builder);
Result<OperatorPtr> MakeTopN(const tipb::TopN& plan, ExpressionBuilder& builder);
// Its results are partial: the client joins those of all regions, so a group may come more than
// once. `is_sorted`: the rows of a group follow each other.
Result<OperatorPtr> MakeAggregation(const tipb::Aggregation& plan, bool is_sorted,
                                    ExpressionBuilder& builder);
// Gives all that it gets.
OperatorPtr MakePassage(std::vector<FieldType> types);

// Gives the rows of a table away, a batch at a time.
class Outlet {
 public:
  Outlet(const std::vector<FieldType>& types, MemoryBudget& budget)
      : types_(types), table_(types, budget), part_memory_(budget), part_(types, budget) {}

  // Those that `order` names, of the first columns. Requires that the last ones are gone.
  void Fill(Table table, std::vector<std::uint32_t> order);
  const Batch* Pull(std::size_t most);

 private:
  const std::vector<FieldType>& types_;
  Table table_;
  std::vector<std::uint32_t> order_;
  std::size_t given_ = 0;
  Reservation part_memory_;
  Table part_;
  std::vector<std::uint32_t> numbers_;
  Batch batch_;
};

}  // namespace rutile::cop
