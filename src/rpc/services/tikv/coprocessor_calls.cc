#include "rpc/services/tikv/coprocessor_calls.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/random.h"
#include "codec/memcomparable.h"
#include "cop/query.h"
#include "kv/txn/txn_scheduler.h"
#include "rpc/services/convert.h"
#include "rpc/services/txn/txn_errors.h"
#include "rpc/services/txn/txn_requests.h"
#include "store/busy_backoff.h"

namespace rutile::rpc {
namespace {

using ProtoRanges = google::protobuf::RepeatedPtrField<coprocessor::KeyRange>;

// The time limit of a request that sets none.
constexpr Duration kDefaultQueryTimeout = Seconds(60);

// The limit on batched tasks in one request. TiDB sends 4 by default, and 25,000 at most.
constexpr int kMaxBatchedTasks = 25'000;
// The batched tasks of a request share an eighth of the node's query memory, and its main task may
// use the rest. So they cannot starve the main task, and TiDB resends each rejected one separately.
constexpr std::size_t kBatchedTasksShare = 8;
// A result counts twice, because it is copied into a gRPC message. This limit keeps it below 1 GiB.
constexpr std::size_t kMaxQueryBytes = std::size_t{2} << 30;

// The memory budget and the result of one region's query.
struct QueryTask {
  QueryTask(std::size_t max_bytes, cop::MemoryBudget::Quotas quotas, bool is_batched_in)
      : budget(max_bytes, std::move(quotas)), is_batched(is_batched_in) {}

  cop::MemoryBudget budget;
  // Covers the task's part of the request and of the response.
  cop::Reservation messages{budget};
  const bool is_batched;
  cop::Response result;
};

// Returns the memory of a task before it has a plan: its iterators or its error, and the copies of
// its ranges and of the transactions that the reader knows about.
std::size_t TaskBytes(const ProtoRanges& ranges, const mvcc::View& view) {
  constexpr std::size_t kFixedBytes = std::size_t{32} << 10;
  constexpr std::size_t kRangeBytes = 320;
  constexpr std::size_t kKnownTransactionBytes = 256;
  std::size_t bytes =
      kFixedBytes + (view.bypassed.size() + view.committed.size()) * kKnownTransactionBytes;
  for (const coprocessor::KeyRange& range : ranges) {
    bytes += kRangeBytes + 4 * (range.start().size() + range.end().size());
  }
  return bytes;
}

std::size_t LockBytes(const mvcc::Lock& lock) {
  std::size_t bytes = sizeof lock + lock.primary.size();
  for (const std::string& key : lock.secondaries) bytes += sizeof(std::string) + key.size();
  for (const mvcc::Lock& holder : lock.holders) bytes += LockBytes(holder);
  return bytes;
}

// Executes the query of one region, one step for each call from TxnKv::Walk(). A call returns
// whether the query is done, and the result is left in the task. Calls do not overlap.
class RegionQuery {
 public:
  RegionQuery(cop::Request request, const Clock& clock, std::uint64_t seed,
              std::shared_ptr<QueryTask> task)
      : request_(std::move(request)), clock_(clock), seed_(seed), task_(std::move(task)) {}

  Result<bool> operator()(const store::ReadView& data, const mvcc::View& view,
                          const mvcc::LockMap& locks) {
    // The first time slice runs on a thread that serves point reads, so the query yields it.
    if (data.time_slice->is_first()) return false;
    Result<bool> is_done = Step(data, view, locks);
    if (!is_done.ok()) query_ = nullptr;
    task_->budget.Trim();
    return is_done;
  }

 private:
  Result<bool> Step(const store::ReadView& data, const mvcc::View& view,
                    const mvcc::LockMap& locks) {
    if (query_ == nullptr) {
      RUTILE_RETURN_IF_ERROR(CheckWithin(data.region));
      const cop::Source source{
          .snapshot = data.snapshot,
          .view = view,
          .locks = locks,
          .within = store::BoundsOf(data.region),
          .resources = {.memory = task_->budget, .clock = clock_, .seed = seed_}};
      RUTILE_ASSIGN_OR_RETURN(query_, cop::Query::Prepare(request_, source));
    }
    kv::SampleTxnKey(data, request_.ranges.front().lower);
    RUTILE_ASSIGN_OR_RETURN(const cop::Query::Progress progress, query_->Step());
    data.time_slice->CountRecord(progress.read_bytes);
    if (!progress.is_done) return false;
    RUTILE_ASSIGN_OR_RETURN(cop::Response result, query_->Finish());
    // The result takes over the memory that the query releases.
    query_ = nullptr;
    const std::size_t bytes =
        result.lock ? 3 * LockBytes(result.lock->lock) : 2 * result.data.size();
    if (!task_->messages.Grow(bytes)) return task_->budget.status();
    task_->result = std::move(result);
    return true;
  }

  // Rejects a range that extends past the region, whose remainder would otherwise be skipped
  // silently.
  Status CheckWithin(const store::Region& region) const {
    const bool fits = std::ranges::all_of(request_.ranges, [&](const KeyRange& range) {
      return region.end_key.empty() ||
             (!range.upper.empty() && codec::EncodeMemcomparable(range.upper) <= region.end_key);
    });
    if (fits) return {};
    return Status(Code::kInvalidArgument,
                  "a range goes beyond the end of region " + ToString(region.id));
  }

  cop::Request request_;
  const Clock& clock_;
  std::uint64_t seed_;
  std::shared_ptr<QueryTask> task_;
  std::unique_ptr<cop::Query> query_;
};

template <class Response>
void FillQueryFailure(const Status& status, const QueryTask& task, Response* out) {
  if (!task.budget.is_busy() && !(task.is_batched && task.budget.has_failed())) {
    return out->set_other_error(std::string(status.message()));
  }
  const store::ServerIsBusy busy{
      .reason = task.is_batched ? "the batched task does not fit into memory; send it on its own"
                                : std::string(status.message()),
      .backoff = store::kBusyBackoff};
  ToProto(store::RegionError(busy), out->mutable_region_error());
}

template <class Response>
void FillQueryResponse(const kv::TxnReply<kv::Walked>& reply, QueryTask& task, Response* out) {
  cop::Response& result = task.result;
  if (const auto* error = std::get_if<store::RegionError>(&reply)) {
    return ToProto(*error, out->mutable_region_error());
  }
  if (const auto* status = std::get_if<Status>(&reply)) {
    return FillQueryFailure(*status, task, out);
  }
  if (result.lock) return ToProto(*result.lock, out->mutable_locked());
  out->set_data(std::move(result.data));
  // TiDB enforces tidb_max_keys_read with this count.
  out->mutable_exec_details_v2()->mutable_scan_detail_v2()->set_processed_versions(
      result.processed_keys);
  if constexpr (requires { out->mutable_range(); }) {
    if (!result.page) return;
    out->mutable_range()->set_start(std::move(result.page->lower));
    out->mutable_range()->set_end(std::move(result.page->upper));
  }
}

// Returns the smallest range that contains all of `ranges`, which must not be empty.
KeyRange SpanOf(const std::vector<KeyRange>& ranges) {
  KeyRange span = ranges.front();
  for (const KeyRange& range : ranges) {
    if (range.lower < span.lower) span.lower = range.lower;
    if (!span.upper.empty() && (range.upper.empty() || range.upper > span.upper)) {
      span.upper = range.upper;
    }
  }
  return span;
}

// Runs the tasks of one request, one for each region, and calls `done` when all have finished. One
// thread starts the tasks, and they may finish on any thread.
class MultiRegionQuery : public std::enable_shared_from_this<MultiRegionQuery> {
 public:
  MultiRegionQuery(const CoprocessorDeps& deps, int regions, UniqueFunction<void()> done)
      : deps_(deps), tasks_left_(regions), done_(std::move(done)) {}

  template <class Response>
  void StartTask(const kvrpcpb::Context& context, const ProtoRanges& ranges, cop::Request request,
                 const mvcc::View& view, std::shared_ptr<QueryTask> task, Response* response) {
    if (!task->messages.Grow(TaskBytes(ranges, view))) {
      FillQueryFailure(task->budget.status(), *task, response);
      return OnTaskDone();
    }
    tasks_.push_back(task);
    request.ranges.reserve(static_cast<std::size_t>(ranges.size()));
    for (const coprocessor::KeyRange& range : ranges) {
      request.ranges.push_back({.lower = range.start(), .upper = range.end()});
    }
    if (request.ranges.empty()) {
      response->set_other_error("a coprocessor request needs a range of keys");
      return OnTaskDone();
    }
    store::RequestHeader header = ToHeader(context);
    header.is_query = true;
    if (header.time_limit == Duration()) header.time_limit = kDefaultQueryTimeout;
    const KeyRange span = SpanOf(request.ranges);
    deps_.txn.Walk(
        header, span, view, RegionQuery(std::move(request), deps_.clock, seeds_.Next(), task),
        [self = shared_from_this(), task, response](const kv::TxnReply<kv::Walked>& reply) {
          FillQueryResponse(reply, *task, response);
          self->OnTaskDone();
        });
  }

 private:
  void OnTaskDone() {
    if (--tasks_left_ == 0) done_();
  }

  const CoprocessorDeps deps_;
  SeededRandom seeds_{deps_.seed};
  // A finished task keeps its memory until the whole response is handed over.
  std::vector<std::shared_ptr<QueryTask>> tasks_;
  std::atomic<int> tasks_left_;
  UniqueFunction<void()> done_;
};

Result<mvcc::View> ViewOfQuery(const ServingConfig& config, const coprocessor::Request& request) {
  if (const auto why = ValidateRequest(request.context(), config, codec::KeyMode::kTransactional)) {
    return Status(Code::kInvalidArgument, *why);
  }
  if (config.api != codec::ApiVersion::kV1) {
    return Status(Code::kUnimplemented,
                  "coprocessor requests are not supported in keyspaces; start the cluster with "
                  "--api-version v1");
  }
  if (request.versioned_ranges_size() > 0) {
    return Status(Code::kUnimplemented,
                  "versioned ranges are not supported in coprocessor requests");
  }
  if (request.tasks_size() > kMaxBatchedTasks) {
    return Status(
        Code::kInvalidArgument,
        fmt::format(
            "a coprocessor request has more than {} batched tasks; lower tidb_store_batch_size",
            kMaxBatchedTasks));
  }
  RUTILE_RETURN_IF_ERROR(cop::Query::CheckType(request.tp()));
  return ToView(request.context(), request.start_ts(), /*needs_commit_ts=*/false);
}

}  // namespace

void HandleCoprocessorRequest(const CoprocessorDeps& deps, const coprocessor::Request& request,
                              coprocessor::Response* response, UniqueFunction<void()> done) {
  const Result<mvcc::View> view = ViewOfQuery(deps.config, request);
  if (!view.ok()) {
    response->set_other_error(std::string(view.status().message()));
    return done();
  }
  const std::size_t batched_bytes = deps.memory->limit_bytes() / kBatchedTasksShare;
  auto main_task = std::make_shared<QueryTask>(
      std::min(deps.memory->limit_bytes() - batched_bytes, kMaxQueryBytes),
      cop::MemoryBudget::Quotas{deps.memory}, /*is_batched_in=*/false);
  constexpr std::size_t kTaskResponseBytes = 768;
  if (!main_task->messages.Grow(request.data().size() +
                                static_cast<std::size_t>(request.tasks_size()) *
                                    kTaskResponseBytes)) {
    FillQueryFailure(main_task->budget.status(), *main_task, response);
    return done();
  }
  const auto regions =
      std::make_shared<MultiRegionQuery>(deps, 1 + request.tasks_size(), std::move(done));
  cop::Request query{.type = request.tp(),
                     .data = std::make_shared<const std::string>(request.data()),
                     .fills_cache = !request.context().not_fill_cache()};
  if (request.tasks_size() > 0) {
    const cop::MemoryBudget::Quotas quotas = {
        std::make_shared<MemoryQuota>(std::min(batched_bytes, kMaxQueryBytes / kBatchedTasksShare)),
        deps.memory};
    kvrpcpb::Context context = request.context();
    context.clear_term();
    for (const coprocessor::StoreBatchTask& task : request.tasks()) {
      context.set_region_id(task.region_id());
      *context.mutable_region_epoch() = task.region_epoch();
      *context.mutable_peer() = task.peer();
      coprocessor::StoreBatchTaskResponse* task_response = response->add_batch_responses();
      task_response->set_task_id(task.task_id());
      regions->StartTask(context, task.ranges(), query, view.value(),
                         std::make_shared<QueryTask>(quotas.front()->limit_bytes(), quotas,
                                                     /*is_batched_in=*/true),
                         task_response);
    }
  }
  query.page_rows = request.paging_size();
  regions->StartTask(request.context(), request.ranges(), std::move(query), view.value(),
                     std::move(main_task), response);
}

}  // namespace rutile::rpc
