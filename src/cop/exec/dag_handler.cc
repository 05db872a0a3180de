// The handler for DAG requests: one or two pipelines of executors, and the encoding of their
// output.
#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "cop/codec/request_parser.h"
#include "cop/exec/index_lookup.h"
#include "cop/exec/output_channel.h"
#include "cop/exec/pipeline.h"
#include "cop/request_handler.h"

namespace rutile::cop {
namespace {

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

// The response states its encoding, and every client can read the default one.
tipb::EncodeType EncodingOf(const tipb::DAGRequest& plan, const DagOptions& options) {
  const bool is_chunk = plan.encode_type() == tipb::TypeChunk && !options.is_streamed &&
                        plan.chunk_memory_layout().endian() == tipb::LittleEndian;
  return is_chunk ? tipb::TypeChunk : tipb::TypeDefault;
}

// Returns the position of the plan's IndexLookUp, or the number of executors if it has none. The
// executors are listed in post-order: the index side, the table scan, the IndexLookUp, and the rest
// of the table side.
Result<std::size_t> FindIndexLookup(const tipb::DAGRequest& plan, ExecutorPlans executors) {
  const auto at = static_cast<std::size_t>(
      std::ranges::find(executors, tipb::TypeIndexLookUp, &tipb::Executor::tp) - executors.begin());
  const bool is_found = at < executors.size();
  bool is_valid = plan.intermediate_output_channels_size() == (is_found ? 1 : 0);
  if (is_valid && is_found) {
    is_valid = at >= 2 && executors.front()->tp() == tipb::TypeIndexScan &&
               executors[at - 1]->tp() == tipb::TypeTableScan &&
               plan.intermediate_output_channels(0).executor_idx() == at;
  }
  for (std::size_t i = 0; i < executors.size(); ++i) {
    const std::size_t parent = executors[i]->has_parent_idx() ? executors[i]->parent_idx() : i + 1;
    is_valid = is_valid && parent == (is_found && i + 2 == at ? at : i + 1);
  }
  if (!is_valid) {
    return Status(Code::kUnimplemented,
                  "the executors of a plan must form a chain, or two chains under one IndexLookUp "
                  "with its intermediate output channel");
  }
  if (is_found && executors[at]->index_lookup().keep_order()) {
    return Status(Code::kUnimplemented, "an IndexLookUp that keeps the order is not supported");
  }
  return at;
}

// Returns whether the executor outputs the columns of its input.
bool KeepsColumns(const tipb::Executor* plan) {
  return plan->tp() == tipb::TypeSelection || plan->tp() == tipb::TypeLimit ||
         plan->tp() == tipb::TypeTopN;
}

// Lowers the Limit at the top of a streamed plan by the rows that earlier messages have returned.
void ContinueLimit(std::uint64_t rows_sent, tipb::DAGRequest* plan) {
  if (plan->executors().empty()) return;
  tipb::Executor& top = *plan->mutable_executors()->rbegin();
  if (top.tp() != tipb::TypeLimit) return;
  tipb::Limit& limit = *top.mutable_limit();
  if (limit.partition_by_size() + limit.truncate_key_expr_size() > 0) return;
  limit.set_limit(limit.limit() - std::min(limit.limit(), rows_sent));
}

void ToProto(const SqlError& error, tipb::Error* out) {
  out->set_code(error.code);
  out->set_msg(error.message);
}

// Fills in the error and the warnings, which both kinds of response have.
template <class Response>
void FillDiagnostics(const Context& context, Response* out) {
  if (context.error()) ToProto(*context.error(), out->mutable_error());
  for (const SqlError& warning : context.warnings()) ToProto(warning, out->add_warnings());
  out->set_warning_count(context.warning_count());
}

// Executes a DAG request. The pairs of the request's ranges go into the main pipeline, whose output
// is the result. In a plan with an index look-up, the main pipeline is the index side, and its
// output goes through IndexLookup into the table side, which produces the result.
class DagHandler final : public RequestHandler {
 public:
  DagHandler(const tipb::DAGRequest& plan, const DagOptions& options, Session session,
             const Resources& resources, Reservation plan_strings)
      : context_(std::move(session), resources),
        plan_strings_(std::move(plan_strings)),
        is_streamed_(options.is_streamed),
        wants_summaries_(plan.collect_execution_summaries()),
        results_(EncodingOf(plan, options), context_),
        handed_back_(results_.encoding(), context_),
        main_(context_, resources.clock,
              [this](const Batch& batch) { lookup_ ? lookup_->Add(batch) : results_.Add(batch); }),
        table_side_(context_, resources.clock,
                    [this](const Batch& batch) { results_.Add(batch); }) {}

  Status Build(const tipb::DAGRequest& plan, const DagOptions& options);

  bool is_descending() const override { return is_descending_; }
  bool needs_values() const override { return main_.scan().needs_values(); }
  bool needs_commit_ts() const override { return main_.scan().needs_commit_ts(); }
  bool has_int_handles() const override { return has_int_handles_; }
  IndexLookup* index_lookup() override { return lookup_ ? &*lookup_ : nullptr; }

  std::size_t wanted_rows() const override {
    return lookup_ && table_side_.wanted_rows() == 0 ? 0 : main_.wanted_rows();
  }
  std::size_t wanted_bytes() const override { return main_.wanted_bytes(); }
  void BeginBatch() override { main_.BeginBatch(); }
  void Consume(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) override {
    main_.Consume(key, value, commit_ts);
  }
  Status EndBatch() override {
    main_.EndBatch();
    return context_.status();
  }
  void EndInput() override { main_.EndInput(); }

  std::uint64_t response_rows() const override { return results_.rows() + handed_back_.rows(); }
  std::size_t buffered_bytes() const override {
    return results_.bytes() + handed_back_.bytes() + main_.buffered_bytes() +
           (lookup_ ? table_side_.buffered_bytes() : 0);
  }
  ExecutorWork work() const override {
    ExecutorWork work;
    main_.AddWorkTo(&work);
    if (lookup_) table_side_.AddWorkTo(&work);
    return work;
  }
  Result<std::string> Finish() override;
  bool can_be_cached() const override {
    return !lookup_ && context_.is_deterministic() && !context_.has_failed();
  }

 private:
  // `at` is the position of the IndexLookUp in `executors`.
  Status BuildIndexLookup(const tipb::DAGRequest& plan, ExecutorPlans executors, std::size_t at,
                          const DagOptions& options);
  void FillSummaries(tipb::SelectResponse* response) const;
  std::string EncodeSelectResponse();
  std::string EncodeStreamResponse();

  Context context_;
  const Reservation plan_strings_;
  const bool is_streamed_;
  const bool wants_summaries_;
  bool is_descending_ = false;
  bool has_int_handles_ = false;
  OutputChannel results_;
  OutputChannel handed_back_;
  Pipeline main_;
  Pipeline table_side_;  // It is built only if `lookup_` is set.
  std::optional<IndexLookup> lookup_;
};

Status DagHandler::Build(const tipb::DAGRequest& plan, const DagOptions& options) {
  if (plan.executors().empty() || plan.executors_size() > kMaxExecutors) {
    return Status(Code::kUnimplemented,
                  fmt::format("a plan must be a list of 1 to {} executors", kMaxExecutors));
  }
  const ExecutorPlans executors(plan.executors().data(),
                                static_cast<std::size_t>(plan.executors_size()));
  const tipb::Executor& bottom = *executors.front();
  is_descending_ = bottom.tbl_scan().desc() || bottom.idx_scan().desc();
  has_int_handles_ = bottom.has_tbl_scan() && bottom.tbl_scan().primary_column_ids().empty();
  RUTILE_ASSIGN_OR_RETURN(const std::size_t lookup_at, FindIndexLookup(plan, executors));
  RUTILE_RETURN_IF_ERROR(lookup_at < executors.size()
                             ? BuildIndexLookup(plan, executors, lookup_at, options)
                             : main_.Build(bottom, executors.subspan(1), /*with_row_keys=*/false));
  return results_.SetColumns((lookup_ ? table_side_ : main_).types(), plan.output_offsets());
}

Status DagHandler::BuildIndexLookup(const tipb::DAGRequest& plan, ExecutorPlans executors,
                                    std::size_t at, const DagOptions& options) {
  if (is_streamed_) {
    return Status(Code::kUnimplemented, "an IndexLookUp is not supported in CoprocessorStream");
  }
  const ExecutorPlans index_side = executors.subspan(1, at - 2);
  const bool has_row_keys = options.looks_up_rows && std::ranges::all_of(index_side, KeepsColumns);
  RUTILE_RETURN_IF_ERROR(main_.Build(*executors.front(), index_side, has_row_keys));
  RUTILE_RETURN_IF_ERROR(
      table_side_.Build(*executors[at - 1], executors.subspan(at + 1), /*with_row_keys=*/false));
  const std::span<const FieldType> types = main_.types();
  RUTILE_RETURN_IF_ERROR(
      handed_back_.SetColumns(types.first(types.size() - (has_row_keys ? 1 : 0)),
                              plan.intermediate_output_channels(0).output_offsets()));
  lookup_.emplace(main_.types(), has_row_keys, table_side_, handed_back_, context_);
  return {};
}

Result<std::string> DagHandler::Finish() {
  if (lookup_) lookup_->EndRound();
  main_.EndInput();
  if (lookup_) {
    lookup_->EndRound();
    table_side_.EndInput();
  }
  RUTILE_RETURN_IF_ERROR(context_.status());
  return is_streamed_ ? EncodeStreamResponse() : EncodeSelectResponse();
}

void DagHandler::FillSummaries(tipb::SelectResponse* response) const {
  const auto add = [response](const Pipeline& pipeline, std::size_t first, std::size_t last,
                              Duration time_below) {
    for (std::size_t i = first; i < last; ++i) {
      const Pipeline::Summary& summary = pipeline.summaries()[i];
      tipb::ExecutorExecutionSummary* out = response->add_execution_summaries();
      out->set_num_produced_rows(summary.rows);
      out->set_num_iterations(pipeline.batches());
      out->set_time_processed_ns(static_cast<std::uint64_t>((time_below + summary.time).count()));
    }
  };
  add(main_, 0, main_.summaries().size(), {});
  if (!lookup_) return;
  // The IndexLookUp produces the rows of the table scan, and its time includes the index side's.
  add(table_side_, 0, 1, {});
  add(table_side_, 0, table_side_.summaries().size(), main_.summaries().back().time);
}

std::string DagHandler::EncodeSelectResponse() {
  tipb::SelectResponse response;
  response.set_encode_type(results_.encoding());
  FillDiagnostics(context_, &response);
  if (wants_summaries_) FillSummaries(&response);
  if (response.has_error()) return response.SerializeAsString();
  *response.mutable_chunks() = results_.TakeChunks();
  if (lookup_) {
    tipb::IntermediateOutput* output = response.add_intermediate_outputs();
    output->set_encode_type(handed_back_.encoding());
    *output->mutable_chunks() = handed_back_.TakeChunks();
  }
  std::string encoded = response.SerializeAsString();
  // TiKV's response always has bytes, so `encode_type: TypeDefault` is spelled out if need be.
  if (encoded.empty()) encoded = {'\x48', '\0'};
  return encoded;
}

// A message of a stream holds all its rows in one serialized chunk. No more than two copies of them
// exist at a time, which is what the channel has reserved.
std::string DagHandler::EncodeStreamResponse() {
  tipb::StreamResponse response;
  FillDiagnostics(context_, &response);
  if (!response.has_error()) {
    tipb::Chunk all;
    all.mutable_rows_data()->reserve(results_.bytes());
    for (const tipb::Chunk& chunk : results_.TakeChunks()) {
      all.mutable_rows_data()->append(chunk.rows_data());
    }
    response.set_data(all.SerializeAsString());
  }
  return response.SerializeAsString();
}

}  // namespace

Result<RequestHandlerPtr> MakeDagHandler(std::string_view request, const Resources& resources,
                                         const DagOptions& options) {
  google::protobuf::Arena arena;
  auto* plan = google::protobuf::Arena::CreateMessage<tipb::DAGRequest>(&arena);
  RUTILE_ASSIGN_OR_RETURN(ParsedMemory memory, ParseRequest(request, resources.memory, plan));
  RUTILE_ASSIGN_OR_RETURN(Session session, SessionOf(*plan));
  if (options.rows_sent > 0) ContinueLimit(options.rows_sent, plan);
  auto handler = std::make_unique<DagHandler>(*plan, options, std::move(session), resources,
                                              std::move(memory.strings));
  RUTILE_RETURN_IF_ERROR(handler->Build(*plan, options));
  return RequestHandlerPtr(std::move(handler));
}

}  // namespace rutile::cop
