#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "base/status.h"
#include "cop/expr/builder.h"
#include "cop/types/column.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// An executor of a DAG request above the scan, such as Selection or TopN. Unlike TiKV's executors,
// it does not pull from a child: the handler pushes a batch into it, and then pulls its output
// until there is none. Not thread-safe.
class BatchExecutor {
 public:
  explicit BatchExecutor(std::vector<FieldType> types) : types_(std::move(types)) {}
  virtual ~BatchExecutor() = default;

  // Returns the types of the output columns.
  const std::vector<FieldType>& types() const { return types_; }

  // Passes in an input batch, which must stay valid until Pull() has returned null.
  virtual void Push(const Batch& batch) = 0;
  // Signals the end of the input.
  virtual void End() {}
  // Returns the next output batch, or null if there is none for now. An executor that buffers rows
  // returns at most `max_rows` at a time. The batch is valid until the next call.
  virtual const Batch* Pull(std::size_t max_rows) = 0;

  // Returns how many more input rows it can use.
  virtual std::uint64_t wanted_rows() const { return UINT64_MAX; }
  // Returns the memory of the rows that it buffers.
  virtual std::size_t buffered_bytes() const { return 0; }

 private:
  const std::vector<FieldType> types_;
};

using BatchExecutorPtr = std::unique_ptr<BatchExecutor>;

// These functions create an executor whose input has the columns of `builder.input()`.
Result<BatchExecutorPtr> MakeSelection(const tipb::Selection& plan, ExpressionBuilder& builder);
Result<BatchExecutorPtr> MakeProjection(const tipb::Projection& plan, ExpressionBuilder& builder);
Result<BatchExecutorPtr> MakeLimit(const tipb::Limit& plan, ExpressionBuilder& builder);
Result<BatchExecutorPtr> MakeTopN(const tipb::TopN& plan, ExpressionBuilder& builder);
// The results are partial: TiDB merges those of all regions, so a group may appear more than once.
// `is_sorted` means that the rows of each group are adjacent (stream aggregation).
Result<BatchExecutorPtr> MakeAggregation(const tipb::Aggregation& plan, bool is_sorted,
                                         ExpressionBuilder& builder);
// Creates an executor that outputs its input unchanged.
BatchExecutorPtr MakePassThrough(std::vector<FieldType> types);

// Emits the rows of a RowBuffer one batch at a time, for executors that buffer their output.
class BatchEmitter {
 public:
  BatchEmitter(const std::vector<FieldType>& types, MemoryBudget& budget)
      : types_(types), table_(types, budget), output_memory_(budget), output_(types, budget) {}

  // Takes `table`, to emit the rows listed in `order`. Columns beyond `types` are dropped.
  // REQUIRES: all earlier rows have been pulled.
  void Fill(RowBuffer table, std::vector<std::uint32_t> order);
  const Batch* Pull(std::size_t max_rows);

 private:
  const std::vector<FieldType>& types_;
  RowBuffer table_;
  std::vector<std::uint32_t> order_;
  std::size_t emitted_ = 0;  // The number of rows of `order_` that were emitted.
  Reservation output_memory_;
  RowBuffer output_;  // The columns of the current batch.
  std::vector<std::uint32_t> row_indexes_;
  Batch batch_;
};

}  // namespace rutile::cop
