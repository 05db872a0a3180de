// The handler for DAG requests: a scan, a chain of executors above it, and the encoding of their
// output.
#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "cop/codec/request_parser.h"
#include "cop/codec/response_writer.h"
#include "cop/exec/batch_executor.h"
#include "cop/exec/scan.h"
#include "cop/request_handler.h"

namespace rutile::cop {
namespace {

// The first batch is small, so that a query that needs few rows does not read many.
constexpr std::size_t kFirstBatchRows = 128;
// A plan that is very wide, or copies strings many times, gets batches that take about this much,
// or a sixteenth of its budget.
constexpr std::size_t kBatchMemoryBytes = std::size_t{32} << 20;
// The memory that an executor needs for each input column, and the response for each output column.
constexpr std::size_t kExecutorColumnBytes = 384;
constexpr int kMaxExecutors = 64;

Result<Session> SessionOf(const tipb::DAGRequest& plan) {
  Session session{.flags = plan.flags(), .sql_mode = plan.sql_mode()};
  RUTILE_ASSIGN_OR_RETURN(session.zone,
                          TimeZone::Load(plan.time_zone_name(), plan.time_zone_offset()));
  if (plan.has_div_precision_increment()) {
    session.div_precision_increment = static_cast<int>(
        std::min<std::uint32_t>(plan.div_precision_increment(), Decimal::kMaxScale));
  }
  if (plan.has_max_warning_count()) {
    session.max_warnings = std::min<std::size_t>(plan.max_warning_count(), UINT16_MAX);
  }
  return session;
}

Status UnsupportedExecutor(const tipb::Executor& plan, std::string_view where) {
  return Status(Code::kUnimplemented, "the executor " + tipb::ExecType_Name(plan.tp()) + " (" +
                                          std::to_string(plan.tp()) + ") is not supported " +
                                          std::string(where));
}

Result<std::unique_ptr<Scan>> MakeScan(const tipb::Executor& plan, Context& context) {
  if (plan.tp() == tipb::TypeTableScan) {
    return Scan::OfTable(plan.tbl_scan().columns(), plan.tbl_scan().primary_column_ids(), context);
  }
  if (plan.tp() == tipb::TypeIndexScan) {
    return Scan::OfIndex(plan.idx_scan().columns(), plan.idx_scan().primary_column_ids(), context);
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

void ToProto(const SqlError& error, tipb::Error* out) {
  out->set_code(error.code);
  out->set_msg(error.message);
}

// Executes a DAG request. The scan decodes each batch of pairs, the batch is pushed through the
// executors in order, and the output of the last one is appended to the response. Executors are
// numbered as in the plan, so the scan is number 0.
class DagHandler final : public RequestHandler {
 public:
  DagHandler(Session session, const Resources& resources, Reservation plan_strings)
      : context_(std::move(session), resources),
        clock_(resources.clock),
        plan_strings_(std::move(plan_strings)),
        cell_memory_(resources.memory),
        response_memory_(resources.memory) {}

  Status Build(const tipb::DAGRequest& plan);

  bool is_descending() const override { return is_descending_; }
  bool needs_values() const override { return scan_->needs_values(); }
  bool needs_commit_ts() const override { return scan_->needs_commit_ts(); }
  bool has_int_handles() const override { return has_int_handles_; }
  std::size_t wanted_rows() const override;
  std::size_t wanted_bytes() const override { return batch_bytes_; }
  void Consume(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) override {
    if (!began_) began_ = clock_.Now();
    scan_->Add(key, value, commit_ts);
  }
  Status EndBatch() override;
  std::uint64_t response_rows() const override { return summaries_.back().rows; }
  std::size_t buffered_bytes() const override;
  Result<std::string> Finish() override;

 private:
  // The execution summary of one executor. Its time includes that of the executors below it.
  struct Summary {
    std::uint64_t rows = 0;
    std::uint64_t batches = 0;
    Duration time = {};
  };

  Status BuildOutput(const tipb::DAGRequest& plan, const std::vector<FieldType>& types);
  // Sets the batch size limits for a plan that has `columns` columns in all its executors together.
  void SizeBatches(std::size_t columns, const RowCost& cost);
  void AddToResponse(const Batch& batch);
  // Passes the output of executor `from` to the next executor, or to the response.
  void ForwardBatch(std::size_t from, const Batch& batch);
  // Forwards all output that `executor` has available.
  void DrainExecutor(std::size_t executor);
  // Adds the time since the last call to the summaries of `executor` and those above it.
  void RecordTime(std::size_t executor);

  Context context_;
  const Clock& clock_;
  const Reservation plan_strings_;
  // Covers the columns of all expressions, which take cell_bytes_ for each row of a batch.
  Reservation cell_memory_;
  std::size_t cell_bytes_ = 0;
  Reservation response_memory_;
  std::unique_ptr<Scan> scan_;
  std::vector<BatchExecutorPtr> executors_;  // Executor i is executors_[i - 1].
  bool is_descending_ = false;
  bool has_int_handles_ = false;
  std::size_t batch_rows_ = kFirstBatchRows;  // Doubles with each batch.
  std::size_t max_batch_rows_ = kBatchRows;
  std::size_t batch_bytes_ = kBatchBytes;

  std::vector<OutputColumn> output_;
  tipb::SelectResponse response_;
  std::size_t response_bytes_ = 0;
  bool wants_summaries_ = false;
  std::vector<Summary> summaries_;
  std::optional<Instant> began_;  // The start of the time that RecordTime() has not counted yet.
};

Status DagHandler::Build(const tipb::DAGRequest& plan) {
  if (plan.executors().empty() || plan.executors_size() > kMaxExecutors) {
    return Status(Code::kUnimplemented,
                  fmt::format("a plan must be a list of 1 to {} executors", kMaxExecutors));
  }
  const tipb::Executor& bottom = plan.executors(0);
  RUTILE_ASSIGN_OR_RETURN(scan_, MakeScan(bottom, context_));
  is_descending_ = bottom.tbl_scan().desc() || bottom.idx_scan().desc();
  has_int_handles_ = bottom.has_tbl_scan() && bottom.tbl_scan().primary_column_ids().empty();
  ExpressionBuilder builder(context_);
  builder.SetInput(scan_->types());
  std::size_t columns = 1 + scan_->types().size();
  for (int i = 1; i < plan.executors_size(); ++i) {
    if (!context_.Reserve(builder.input().size() * kExecutorColumnBytes)) return context_.status();
    RUTILE_ASSIGN_OR_RETURN(executors_.emplace_back(), MakeExecutor(plan.executors(i), builder));
    builder.SetInput(executors_.back()->types());
    columns += builder.input().size();
  }
  if (!context_.Reserve(builder.input().size() * kExecutorColumnBytes)) return context_.status();
  SizeBatches(columns, builder.row_cost());
  summaries_.resize(executors_.size() + 1);
  wants_summaries_ = plan.collect_execution_summaries();
  return BuildOutput(plan, builder.input());
}

void DagHandler::SizeBatches(std::size_t columns, const RowCost& cost) {
  const std::size_t memory = std::min(kBatchMemoryBytes, context_.memory().max_bytes() / 16);
  const std::size_t row_bytes = 1 + cost.cell_bytes + cost.plan_string_bytes +
                                RowBytes(scan_->types()) + scan_->default_bytes();
  max_batch_rows_ = std::clamp<std::size_t>(
      std::min(kBatchCells / (columns + cost.columns), memory / row_bytes), 1, kBatchRows);
  batch_bytes_ = std::clamp<std::size_t>(memory / (1 + cost.strings), 1, kBatchBytes);
  cell_bytes_ = cost.cell_bytes;
}

Status DagHandler::BuildOutput(const tipb::DAGRequest& plan, const std::vector<FieldType>& types) {
  for (const std::uint32_t index : plan.output_offsets()) {
    if (index >= types.size() || output_.size() >= 2 * types.size()) {
      return Status(
          Code::kInvalidArgument,
          fmt::format("the output offsets refer to more than the {} columns of the last executor",
                      types.size()));
    }
    output_.push_back({.index = index, .type = types[index]});
  }
  // The response states its encoding, and every client can read the default one.
  const bool is_chunk = plan.encode_type() == tipb::TypeChunk &&
                        plan.chunk_memory_layout().endian() == tipb::LittleEndian;
  response_.set_encode_type(is_chunk ? tipb::TypeChunk : tipb::TypeDefault);
  return {};
}

std::size_t DagHandler::wanted_rows() const {
  const auto is_satisfied = [](const BatchExecutorPtr& one) { return one->wanted_rows() == 0; };
  if (context_.has_failed() || std::ranges::any_of(executors_, is_satisfied)) return 0;
  return std::min({batch_rows_, max_batch_rows_,
                   executors_.empty() ? SIZE_MAX : executors_.front()->wanted_rows()});
}

Status DagHandler::EndBatch() {
  context_.BeginStep();
  const Batch& batch = scan_->TakeBatch();
  if (batch.size > 0) ForwardBatch(0, batch);
  began_.reset();
  context_.arena().Clear();
  batch_rows_ = std::min(2 * batch_rows_, kBatchRows);
  return context_.status();
}

void DagHandler::RecordTime(std::size_t executor) {
  const Instant now = clock_.Now();
  const Duration spent = now - std::exchange(began_, now).value_or(now);
  for (std::size_t i = executor; i < summaries_.size(); ++i) summaries_[i].time += spent;
}

void DagHandler::ForwardBatch(std::size_t from, const Batch& batch) {
  if (context_.has_failed() || !cell_memory_.GrowTo(batch.size * cell_bytes_)) return;
  summaries_[from].rows += batch.rows.size();
  ++summaries_[from].batches;
  RecordTime(from);
  if (from < executors_.size()) {
    executors_[from]->Push(batch);
    return DrainExecutor(from + 1);
  }
  AddToResponse(batch);
}

// Each chunk counts twice, since Finish() copies it into the encoded response.
void DagHandler::AddToResponse(const Batch& batch) {
  constexpr std::size_t kChunkBytes = 128;
  const std::size_t max_bytes = MaxEncodedBytes(batch, output_);
  if (!response_memory_.Grow(2 * max_bytes + kChunkBytes)) return;
  std::string* data = response_.add_chunks()->mutable_rows_data();
  data->reserve(max_bytes);
  if (response_.encode_type() == tipb::TypeChunk) {
    PutChunk(batch, output_, data);
  } else {
    PutDatumRows(batch, output_, context_.session().zone, data);
  }
  if (data->size() < max_bytes / 2) data->shrink_to_fit();
  response_memory_.Shrink(2 * max_bytes - std::min(data->capacity(), max_bytes) - data->size());
  response_bytes_ += data->size();
}

void DagHandler::DrainExecutor(std::size_t executor) {
  while (const Batch* batch = executors_[executor - 1]->Pull(max_batch_rows_)) {
    ForwardBatch(executor, *batch);
  }
  RecordTime(executor);
}

std::size_t DagHandler::buffered_bytes() const {
  std::size_t bytes = response_bytes_;
  for (const BatchExecutorPtr& one : executors_) bytes += one->buffered_bytes();
  return bytes;
}

Result<std::string> DagHandler::Finish() {
  began_ = clock_.Now();
  context_.BeginStep();
  for (std::size_t executor = 1; executor <= executors_.size() && !context_.has_failed();
       ++executor) {
    executors_[executor - 1]->End();
    DrainExecutor(executor);
  }
  RUTILE_RETURN_IF_ERROR(context_.status());
  if (context_.error()) {
    response_.clear_chunks();
    ToProto(*context_.error(), response_.mutable_error());
  }
  for (const SqlError& warning : context_.warnings()) ToProto(warning, response_.add_warnings());
  response_.set_warning_count(context_.warning_count());
  for (std::size_t i = 0; wants_summaries_ && i < summaries_.size(); ++i) {
    tipb::ExecutorExecutionSummary* out = response_.add_execution_summaries();
    out->set_num_produced_rows(summaries_[i].rows);
    out->set_num_iterations(summaries_[i].batches);
    out->set_time_processed_ns(static_cast<std::uint64_t>(summaries_[i].time.count()));
  }
  return response_.SerializeAsString();
}

}  // namespace

Result<RequestHandlerPtr> MakeDagHandler(std::string_view request, const Resources& resources) {
  google::protobuf::Arena arena;
  auto* plan = google::protobuf::Arena::CreateMessage<tipb::DAGRequest>(&arena);
  RUTILE_ASSIGN_OR_RETURN(ParsedMemory memory, ParseRequest(request, resources.memory, plan));
  RUTILE_ASSIGN_OR_RETURN(Session session, SessionOf(*plan));
  auto handler =
      std::make_unique<DagHandler>(std::move(session), resources, std::move(memory.strings));
  RUTILE_RETURN_IF_ERROR(handler->Build(*plan));
  return RequestHandlerPtr(std::move(handler));
}

}  // namespace rutile::cop
