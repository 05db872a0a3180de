// The executors that buffer no rows (Selection, Projection and Limit), and the BatchEmitter for
// those that do.
#include <algorithm>

#include "cop/exec/batch_executor.h"
#include "cop/exec/key_runs.h"

namespace rutile::cop {
namespace {

// The base of executors that turn each input batch into one output batch. Empty output is dropped.
class StreamingExecutor : public BatchExecutor {
 public:
  using BatchExecutor::BatchExecutor;

  void Push(const Batch& batch) final {
    batch_ = batch;
    Transform(batch, &batch_);
    has_batch_ = !batch_.rows.empty();
  }
  const Batch* Pull(std::size_t /*max_rows*/) final {
    return std::exchange(has_batch_, false) ? &batch_ : nullptr;
  }

 private:
  // `out` starts as a copy of `in`.
  virtual void Transform(const Batch& in, Batch* out) = 0;

  Batch batch_;
  bool has_batch_ = false;
};

class Selection final : public StreamingExecutor {
 public:
  Selection(std::vector<FieldType> types, std::vector<ExpressionPtr> conditions)
      : StreamingExecutor(std::move(types)), conditions_(std::move(conditions)) {}

 private:
  void Transform(const Batch& in, Batch* out) override {
    rows_.assign(in.rows.begin(), in.rows.end());
    for (const ExpressionPtr& condition : conditions_) {
      const Column& truths = condition->Evaluate(in, rows_);
      const std::vector<std::int64_t>& values = truths.values<std::int64_t>();
      std::erase_if(rows_,
                    [&](std::uint32_t row) { return truths.is_null(row) || values[row] == 0; });
    }
    out->rows = rows_;
  }

  const std::vector<ExpressionPtr> conditions_;
  std::vector<std::uint32_t> rows_;
};

class Projection final : public StreamingExecutor {
 public:
  Projection(std::vector<FieldType> types, std::vector<ExpressionPtr> expressions)
      : StreamingExecutor(std::move(types)), expressions_(std::move(expressions)) {}

 private:
  void Transform(const Batch& in, Batch* out) override {
    out->columns.clear();
    for (const ExpressionPtr& expression : expressions_) {
      out->columns.push_back(&expression->Evaluate(in, in.rows));
    }
  }

  const std::vector<ExpressionPtr> expressions_;
};

class Limit final : public StreamingExecutor {
 public:
  Limit(std::vector<FieldType> types, std::uint64_t rows)
      : StreamingExecutor(std::move(types)), remaining_(rows) {}

  std::uint64_t wanted_rows() const override { return remaining_; }

 private:
  void Transform(const Batch& in, Batch* out) override {
    out->rows = in.rows.first(std::min(in.rows.size(), remaining_));
    remaining_ -= out->rows.size();
  }

  std::uint64_t remaining_;
};

// Keeps the first rows of each partition. TiDB derives it from a filter on ROW_NUMBER(), and sends
// it only if the rows of a partition are adjacent.
class PartitionLimit final : public StreamingExecutor {
 public:
  PartitionLimit(std::vector<FieldType> types, std::uint64_t rows, KeyRuns partitions)
      : StreamingExecutor(std::move(types)), limit_(rows), partitions_(std::move(partitions)) {}

  std::uint64_t wanted_rows() const override { return limit_ == 0 ? 0 : UINT64_MAX; }

 private:
  void Transform(const Batch& in, Batch* out) override {
    rows_.clear();
    bool is_new_partition = false;
    for (const Rows piece : partitions_.Divide(in)) {
      if (std::exchange(is_new_partition, true)) taken_ = 0;
      const Rows kept = piece.first(std::min(piece.size(), limit_ - taken_));
      rows_.insert(rows_.end(), kept.begin(), kept.end());
      taken_ += kept.size();
    }
    out->rows = rows_;
  }

  const std::uint64_t limit_;
  KeyRuns partitions_;
  std::uint64_t taken_ = 0;  // The number of rows that were kept of the current partition.
  std::vector<std::uint32_t> rows_;
};

// Keeps the first rows, and all that tie with the last of them. TiDB sends it for ORDER BY over a
// prefix index: the index does not order rows with the same prefix, so any of them may be needed.
class LimitWithTies final : public StreamingExecutor {
 public:
  LimitWithTies(std::vector<FieldType> types, std::uint64_t rows, KeyRuns ties)
      : StreamingExecutor(std::move(types)),
        remaining_(rows),
        is_done_(rows == 0),
        ties_(std::move(ties)) {}

  std::uint64_t wanted_rows() const override { return is_done_ ? 0 : UINT64_MAX; }

 private:
  void Transform(const Batch& in, Batch* out) override {
    std::size_t kept = 0;
    bool is_new_key = false;
    for (const Rows piece : ties_.Divide(in)) {
      if (std::exchange(is_new_key, true) && remaining_ == 0) is_done_ = true;
      if (is_done_) break;
      kept += piece.size();
      remaining_ -= std::min(piece.size(), remaining_);
    }
    out->rows = in.rows.first(kept);
  }

  std::uint64_t remaining_;
  bool is_done_;
  KeyRuns ties_;
};

// Creates a limit that compares the keys of rows. If it cannot compare them, it returns all rows,
// which TiDB then limits itself.
template <class KeyedLimit>
BatchExecutorPtr MakeKeyedLimit(const std::vector<FieldType>& types, std::uint64_t rows,
                                KeyRuns runs) {
  if (!runs.has_order()) return MakePassThrough(types);
  return std::make_unique<KeyedLimit>(types, rows, std::move(runs));
}

}  // namespace

Result<BatchExecutorPtr> MakeSelection(const tipb::Selection& plan, ExpressionBuilder& builder) {
  std::vector<ExpressionPtr> conditions;
  for (const tipb::Expr& expr : plan.conditions()) {
    RUTILE_ASSIGN_OR_RETURN(conditions.emplace_back(), builder.BuildCondition(expr));
  }
  return BatchExecutorPtr(std::make_unique<Selection>(builder.input(), std::move(conditions)));
}

Result<BatchExecutorPtr> MakeProjection(const tipb::Projection& plan, ExpressionBuilder& builder) {
  std::vector<ExpressionPtr> expressions;
  std::vector<FieldType> types;
  for (const tipb::Expr& expr : plan.exprs()) {
    RUTILE_ASSIGN_OR_RETURN(expressions.emplace_back(), builder.Build(expr));
    types.push_back(expressions.back()->type());
  }
  return BatchExecutorPtr(std::make_unique<Projection>(std::move(types), std::move(expressions)));
}

Result<BatchExecutorPtr> MakeLimit(const tipb::Limit& plan, ExpressionBuilder& builder) {
  if (plan.partition_by_size() > 0) {
    RUTILE_ASSIGN_OR_RETURN(KeyRuns partitions,
                            KeyRuns::OfPartitions(plan.partition_by(), builder));
    return MakeKeyedLimit<PartitionLimit>(builder.input(), plan.limit(), std::move(partitions));
  }
  if (plan.truncate_key_expr_size() > 0) {
    std::vector<ExpressionPtr> keys;
    for (const tipb::Expr& expr : plan.truncate_key_expr()) {
      RUTILE_ASSIGN_OR_RETURN(keys.emplace_back(), builder.Build(expr));
    }
    return MakeKeyedLimit<LimitWithTies>(builder.input(), plan.limit(),
                                         KeyRuns(std::move(keys), builder.context()));
  }
  return BatchExecutorPtr(std::make_unique<Limit>(builder.input(), plan.limit()));
}

BatchExecutorPtr MakePassThrough(std::vector<FieldType> types) {
  return std::make_unique<Limit>(std::move(types), UINT64_MAX);
}

void BatchEmitter::Fill(RowBuffer table, std::vector<std::uint32_t> order) {
  table_ = std::move(table);
  order_ = std::move(order);
  emitted_ = 0;
}

const Batch* BatchEmitter::Pull(std::size_t max_rows) {
  const std::size_t size = std::min(max_rows, order_.size() - emitted_);
  if (size == 0) {
    if (emitted_ > 0) Fill(RowBuffer(types_, output_memory_.budget()), {});
    return nullptr;
  }
  if (!output_memory_.GrowTo(2 * size * (RowBytes(types_) + sizeof(std::uint32_t)))) return nullptr;
  batch_ = {.size = size, .rows = SelectAllRows(size, &row_indexes_)};
  for (std::size_t i = 0; i < output_.columns.size(); ++i) {
    Column& column = output_.columns[i];
    column.Resize(size);
    for (std::size_t row = 0; row < size; ++row) {
      column.SetFrom(row, table_.columns[i], order_[emitted_ + row]);
    }
    batch_.columns.push_back(&column);
  }
  emitted_ += size;
  return &batch_;
}

}  // namespace rutile::cop
