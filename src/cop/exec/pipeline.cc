#include "cop/exec/pipeline.h"

#include <fmt/core.h>

#include <algorithm>
#include <bit>
#include <utility>

namespace rutile::cop {
namespace {

// A plan that is very wide, or copies strings many times, gets batches that take about this much,
// or a sixteenth of its budget.
constexpr std::size_t kBatchMemoryBytes = std::size_t{32} << 20;
// The memory that an executor needs for each input column.
constexpr std::size_t kExecutorColumnBytes = 384;

Status UnsupportedExecutor(const tipb::Executor& plan, std::string_view where) {
  return Status(Code::kUnimplemented,
                fmt::format("the executor {} ({}) is not supported {}",
                            tipb::ExecType_Name(plan.tp()), static_cast<int>(plan.tp()), where));
}

Result<std::unique_ptr<Scan>> MakeScan(const tipb::Executor& plan, bool with_row_keys,
                                       Context& context) {
  if (plan.tp() == tipb::TypeTableScan) {
    return Scan::OfTable(plan.tbl_scan().columns(), plan.tbl_scan().primary_column_ids(), context);
  }
  if (plan.tp() == tipb::TypeIndexScan) {
    return Scan::OfIndex(plan.idx_scan().columns(), plan.idx_scan().primary_column_ids(),
                         with_row_keys, context);
  }
  return UnsupportedExecutor(plan, "at the bottom of a plan");
}

Result<BatchExecutorPtr> MakeExecutor(const tipb::Executor& plan, ExpressionBuilder& builder) {
  switch (plan.tp()) {
    case tipb::TypeSelection: return MakeSelection(plan.selection(), builder);
    case tipb::TypeProjection: return MakeProjection(plan.projection(), builder);
    case tipb::TypeLimit: return MakeLimit(plan.limit(), builder);
    case tipb::TypeTopN: return MakeTopN(plan.topn(), builder);
    case tipb::TypeAggregation:
      return MakeAggregation(plan.aggregation(), /*is_sorted=*/false, builder);
    case tipb::TypeStreamAgg:
      return MakeAggregation(plan.aggregation(), /*is_sorted=*/true, builder);
    default: return UnsupportedExecutor(plan, "above a scan");
  }
}

// Counts the nodes of expressions, and column references twice. Parsing has bounded their depth.
std::uint64_t WeighExpressions(const google::protobuf::RepeatedPtrField<tipb::Expr>& exprs) {
  std::uint64_t weight = 0;
  for (const tipb::Expr& expr : exprs) {
    weight += (expr.tp() == tipb::ColumnRef ? 2 : 1) + WeighExpressions(expr.children());
  }
  return weight;
}

}  // namespace

// The rates are those of TiKV, to which TiDB's prices are calibrated.
Pipeline::WorkRate Pipeline::WorkRateOf(const tipb::Executor& plan) {
  switch (plan.tp()) {
    case tipb::TypeSelection:
      return {&ExecutorWork::selection, WeighExpressions(plan.selection().conditions())};
    case tipb::TypeLimit: return {&ExecutorWork::limit};
    case tipb::TypeTopN: {
      const auto heap_depth =
          static_cast<std::uint64_t>(std::bit_width(plan.topn().limit() / 2 | 1));
      return {&ExecutorWork::top_n,
              heap_depth * static_cast<std::uint64_t>(plan.topn().order_by_size())};
    }
    case tipb::TypeAggregation:
    case tipb::TypeStreamAgg:
      if (plan.aggregation().group_by_size() > 0) return {&ExecutorWork::grouped_aggregation};
      return {&ExecutorWork::simple_aggregation,
              static_cast<std::uint64_t>(plan.aggregation().agg_func_size())};
    default: return {};
  }
}

Status Pipeline::Build(const tipb::Executor& scan, ExecutorPlans executors, bool with_row_keys) {
  RUTILE_ASSIGN_OR_RETURN(scan_, MakeScan(scan, with_row_keys, context_));
  scans_index_ = scan.tp() == tipb::TypeIndexScan;
  ExpressionBuilder builder(context_);
  std::size_t columns = 1 + types().size();
  for (const tipb::Executor* plan : executors) {
    if (!context_.Reserve(types().size() * kExecutorColumnBytes)) return context_.status();
    builder.SetInput(types());
    RUTILE_ASSIGN_OR_RETURN(BatchExecutorPtr executor, MakeExecutor(*plan, builder));
    stages_.push_back({.executor = std::move(executor), .work = WorkRateOf(*plan)});
    columns += types().size();
  }
  SizeBatches(columns, builder.row_cost());
  summaries_.resize(stages_.size() + 1);
  return {};
}

void Pipeline::SizeBatches(std::size_t columns, const RowCost& cost) {
  const std::size_t memory = std::min(kBatchMemoryBytes, context_.memory().share_bytes() / 16);
  const std::size_t row_bytes = 1 + cost.cell_bytes + cost.plan_string_bytes +
                                RowBytes(scan_->types()) + scan_->default_bytes();
  max_batch_rows_ = std::clamp<std::size_t>(
      std::min(kBatchCells / (columns + cost.columns), memory / row_bytes), 1, kBatchRows);
  batch_bytes_ = std::clamp<std::size_t>(memory / (1 + cost.strings), 1, kBatchBytes);
  cell_bytes_ = cost.cell_bytes;
}

std::size_t Pipeline::wanted_rows() const {
  const auto is_satisfied = [](const Stage& stage) { return stage.executor->wanted_rows() == 0; };
  if (context_.has_failed() || std::ranges::any_of(stages_, is_satisfied)) return 0;
  return std::min({batch_rows_, max_batch_rows_,
                   stages_.empty() ? SIZE_MAX : stages_.front().executor->wanted_rows()});
}

std::size_t Pipeline::buffered_bytes() const {
  std::size_t bytes = 0;
  for (const Stage& stage : stages_) bytes += stage.executor->buffered_bytes();
  return bytes;
}

void Pipeline::EndBatch() {
  context_.BeginStep();
  const Batch& batch = scan_->TakeBatch();
  batch.size > 0 ? ForwardBatch(0, batch) : RecordTime(0);
  context_.arena().Clear();
  ++batches_;
  batch_rows_ = std::min(2 * batch_rows_, kBatchRows);
}

void Pipeline::EndInput() {
  if (std::exchange(has_ended_, true)) return;
  BeginBatch();
  context_.BeginStep();
  for (std::size_t executor = 1; executor <= stages_.size() && !context_.has_failed(); ++executor) {
    stages_[executor - 1].executor->End();
    DrainExecutor(executor);
  }
  context_.arena().Clear();
}

void Pipeline::ForwardBatch(std::size_t from, const Batch& batch) {
  if (context_.has_failed() || !cell_memory_.GrowTo(batch.size * cell_bytes_)) return;
  summaries_[from].rows += batch.rows.size();
  RecordTime(from);
  if (from == stages_.size()) {
    sink_(batch);
    return RecordTime(from);
  }
  stages_[from].executor->Push(batch);
  DrainExecutor(from + 1);
}

void Pipeline::DrainExecutor(std::size_t executor) {
  while (const Batch* batch = stages_[executor - 1].executor->Pull(max_batch_rows_)) {
    ForwardBatch(executor, *batch);
  }
  RecordTime(executor);
}

void Pipeline::RecordTime(std::size_t executor) {
  const Instant now = clock_.Now();
  const Duration spent = now - std::exchange(began_, now).value_or(now);
  for (std::size_t i = executor; i < summaries_.size(); ++i) summaries_[i].time += spent;
}

void Pipeline::AddWorkTo(ExecutorWork* work) const {
  work->iterations += batches_ * summaries_.size();
  (scans_index_ ? work->index_scan : work->table_scan) += scanned_bytes_;
  for (std::size_t i = 0; i < stages_.size(); ++i) {
    const WorkRate& rate = stages_[i].work;
    if (rate.counter != nullptr) work->*rate.counter += rate.per_row * summaries_[i].rows;
  }
}

}  // namespace rutile::cop
