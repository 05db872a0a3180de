#include "api/tikv/coprocessor_task.h"

#include <fmt/core.h>

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "api/common/convert.h"
#include "api/common/rounded_regions.h"
#include "api/tikv/coprocessor_metrics.h"
#include "api/txn/txn_errors.h"
#include "api/txn/txn_requests.h"
#include "codec/memcomparable.h"
#include "env/disk_wait.h"
#include "kv/txn/txn_scheduler.h"
#include "store/busy_backoff.h"
#include "store/read/data_version.h"

namespace rutile::rpc {
namespace {

// The time limit of a request that sets none.
constexpr Duration kDefaultQueryTimeout = Seconds(60);

// The limit on batched tasks in one request. TiDB sends 4 by default, and 25,000 at most.
constexpr int kMaxBatchedTasks = 25'000;
// The batched tasks of a request share an eighth of the node's query memory, and its main task may
// use the rest. So they cannot starve the main task, and TiDB resends each rejected one separately.
constexpr std::size_t kBatchedTasksShare = 8;
// A result counts twice, because it is copied into a gRPC message. This limit keeps it below 1 GiB.
constexpr std::size_t kMaxQueryBytes = std::size_t{2} << 30;

// Returns the memory of a task before it has a plan: its iterators or its error, and the copies of
// its ranges and of the transactions that the reader knows about.
std::size_t TaskBytes(const CoprocessorTask::ProtoRanges& ranges, const mvcc::View& view) {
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

// Rejects a range that extends past the region, whose remainder would otherwise be skipped
// silently. The region may end at a raw key, which is not the encoding of any key.
Status CheckWithin(const KeyRange& span, const store::Region& region) {
  if (region.end_key.empty() ||
      (!span.upper.empty() && span.upper <= codec::MemcomparableLowerBound(region.end_key))) {
    return {};
  }
  return Status(Code::kInvalidArgument,
                "a range goes beyond the end of region " + ToString(region.id));
}

// Returns how many of the sorted user keys are below a region's boundary.
std::size_t CountKeysBelow(std::span<const std::string_view> keys, const std::string& boundary) {
  const auto is_below = [&boundary](std::string_view key) {
    return codec::EncodeMemcomparable(key) < boundary;
  };
  return static_cast<std::size_t>(std::ranges::partition_point(keys, is_below) - keys.begin());
}

void FillRequestUnits(const cop::ExecutorWork& work, std::size_t response_bytes,
                      kvrpcpb::RUV2* out) {
  out->set_coprocessor_executor_iterations(work.iterations);
  out->set_coprocessor_response_bytes(response_bytes);
  kvrpcpb::ExecutorInputs* inputs = out->mutable_executor_inputs();
  inputs->set_tikv_coprocessor_executor_work_total_batch_index_scan(work.index_scan);
  inputs->set_tikv_coprocessor_executor_work_total_batch_table_scan(work.table_scan);
  inputs->set_tikv_coprocessor_executor_work_total_batch_selection(work.selection);
  inputs->set_tikv_coprocessor_executor_work_total_batch_top_n(work.top_n);
  inputs->set_tikv_coprocessor_executor_work_total_batch_limit(work.limit);
  inputs->set_tikv_coprocessor_executor_work_total_batch_simple_aggr(work.simple_aggregation);
  inputs->set_tikv_coprocessor_executor_work_total_batch_fast_hash_aggr(work.grouped_aggregation);
}

}  // namespace

Result<mvcc::View> ViewOfQuery(const ServingConfig& config, const coprocessor::Request& request) {
  if (const auto why = ValidateRequest(request.context(), config, codec::KeyMode::kTransactional)) {
    return Status(Code::kInvalidArgument, *why);
  }
  // A checksum does not interpret keys, so their keyspace prefix does not matter to it.
  if (config.api != codec::ApiVersion::kV1 && request.tp() != cop::Request::kChecksum) {
    return Status(Code::kUnimplemented,
                  "coprocessor requests are not supported in keyspaces; start the cluster with "
                  "--api-version v1");
  }
  const auto is_versioned = [](const auto& task) { return task.versioned_ranges_size() > 0; };
  if (is_versioned(request) || std::ranges::any_of(request.tasks(), is_versioned)) {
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
  std::uint64_t start_ts = request.start_ts();
  if (start_ts == 0) {
    RUTILE_ASSIGN_OR_RETURN(start_ts, cop::Query::FallbackStartTs(request.tp(), request.data()));
  }
  return ToView(request.context(), start_ts, /*needs_commit_ts=*/false);
}

// TiDB fails a statement only once it has read more keys than its limit, and unless it pages, it
// takes every response as complete. So a query must not stop before it has exceeded the limit.
cop::Request QueryOf(const coprocessor::Request& request) {
  return {.type = request.tp(),
          .data = std::make_shared<const std::string>(request.data()),
          .page_rows = request.paging_size(),
          .page_bytes = request.paging_size_bytes(),
          .page_keys = request.max_keys_read() == 0 ? 0 : request.max_keys_read() + 1,
          .fills_cache = !request.context().not_fill_cache(),
          .dag = {.looks_up_rows = true}};
}

// Runs and times the steps of one read, one for each call from TxnKv::Walk().
class CoprocessorTask::Walker {
 public:
  explicit Walker(std::shared_ptr<CoprocessorTask> task) : task_(std::move(task)) {}

  Result<bool> operator()(const store::ReadView& data, const mvcc::View& view,
                          const mvcc::LockMap& locks) {
    CoprocessorTask& task = *task_;
    if (!task.has_snapshot_) {
      RUTILE_ASSIGN_OR_RETURN(const bool is_hit, task.OnSnapshot(data, locks));
      task.has_snapshot_ = true;
      if (is_hit) return true;
    }
    // The first time slice runs on a thread that serves point reads, so the query yields it.
    if (data.time_slice->is_first()) return false;
    const Instant begin = task.deps_.clock.Now();
    if (!std::exchange(task.has_begun_, true)) {
      task.times_.wait = begin - task.created_;
      task.times_.schedule = task.times_.wait - task.times_.snapshot;
    }
    const engine::ReadMeter meter;
    Result<bool> is_done = Step(data, view, locks);
    task.engine_counts_ += meter.counts();
    if (!is_done.ok()) query_ = nullptr;
    task.budget_.Trim();
    task.times_.process += task.deps_.clock.Now() - begin;
    return is_done;
  }

 private:
  Result<bool> Step(const store::ReadView& data, const mvcc::View& view,
                    const mvcc::LockMap& locks) {
    if (query_ == nullptr) {
      RUTILE_ASSIGN_OR_RETURN(query_, task_->BeginRead(data, view, locks));
      is_cold_ = IsCold(data.snapshot, query_->NextPointKeys(2), view);
    }
    if (is_cold_ && !std::exchange(is_preloaded_, true)) {
      if (std::vector<std::string> keys = query_->NextPointKeys(); keys.size() > 1) {
        data.time_slice->SetPreload(
            {.keys = std::move(keys), .load = kv::ValueLoader(view, nullptr)});
        return false;
      }
    }
    is_preloaded_ = false;
    const std::size_t misses = DiskPolicy::Misses();
    Result<bool> is_done = task_->Step(data, query_);
    if (DiskPolicy::Misses() > misses) is_cold_ = true;
    return is_done;
  }

  // Returns whether there are several keys, and the first is not cached.
  static bool IsCold(const engine::Snapshot& snapshot, const std::vector<std::string>& keys,
                     const mvcc::View& view) {
    if (keys.size() < 2) return false;
    const CachedReadsOnly cached;
    static_cast<void>(mvcc::Reader(snapshot).Get(keys.front(), view));
    return cached.has_missed();
  }

  std::shared_ptr<CoprocessorTask> task_;
  std::unique_ptr<cop::Query> query_;
  bool is_cold_ =
      false;  // The read has missed the caches, so its point keys are loaded in parallel.
  bool is_preloaded_ = false;  // That has happened for the next step.
};

std::shared_ptr<CoprocessorTask> CoprocessorTask::Main(const CoprocessorDeps& deps) {
  const std::size_t limit = deps.memory->limit_bytes();
  return std::shared_ptr<CoprocessorTask>(
      new CoprocessorTask(deps, std::min(limit - limit / kBatchedTasksShare, kMaxQueryBytes)));
}

std::shared_ptr<MemoryQuota> CoprocessorTask::NewBatchQuota(const CoprocessorDeps& deps) {
  return std::make_shared<MemoryQuota>(std::min(deps.memory->limit_bytes(), kMaxQueryBytes) /
                                       kBatchedTasksShare);
}

std::shared_ptr<CoprocessorTask> CoprocessorTask::Batched(
    const CoprocessorDeps& deps, const std::shared_ptr<MemoryQuota>& batch_quota) {
  return std::shared_ptr<CoprocessorTask>(new CoprocessorTask(deps, batch_quota));
}

CoprocessorTask::CoprocessorTask(CoprocessorDeps deps, std::size_t share_bytes)
    : deps_(std::move(deps)),
      is_batched_(false),
      budget_(share_bytes, kMaxQueryBytes, deps_.memory, deps_.idle_memory),
      created_(deps_.clock.Now()) {}

CoprocessorTask::CoprocessorTask(CoprocessorDeps deps,
                                 const std::shared_ptr<MemoryQuota>& batch_quota)
    : deps_(std::move(deps)),
      is_batched_(true),
      budget_(batch_quota->limit_bytes(), {batch_quota, deps_.memory}),
      created_(deps_.clock.Now()) {}

bool CoprocessorTask::Reserve(std::size_t bytes) {
  if (messages_.Grow(bytes)) return true;
  outcome_ = budget_.status();
  return false;
}

void CoprocessorTask::UseClientCache(std::uint64_t cached_version) {
  cache_ = ClientCache{.cached_version = cached_version};
}

void CoprocessorTask::Start(const kvrpcpb::Context& route, const RequestContext& context,
                            const ProtoRanges& ranges, cop::Request request, mvcc::View view,
                            Finished done) {
  if (!Reserve(TaskBytes(ranges, view))) return done();
  request_ = std::move(request);
  request_.ranges.reserve(static_cast<std::size_t>(ranges.size()));
  for (const coprocessor::KeyRange& range : ranges) {
    request_.ranges.push_back({.lower = range.start(), .upper = range.end()});
  }
  // A request without ranges runs on no rows.
  if (ranges.empty()) request_.ranges.push_back(kv::TxnReads::NoKeys());
  span_ = SpanOf(request_.ranges);
  view_ = std::move(view);
  header_ = ToHeader(route, context);
  header_.is_query = true;
  if (!context.has_deadline()) header_.context.deadline = created_ + kDefaultQueryTimeout;
  Read(std::move(done));
}

void CoprocessorTask::Read(Finished done) {
  const store::RequestHeader header = lookup_ ? lookup_->header : header_;
  const KeyRange span = lookup_ ? lookup_->span : span_;
  deps_.txn.Walk(
      header, span, view_, Walker(shared_from_this()),
      [self = shared_from_this(), done = std::move(done)](kv::TxnReply<kv::Walked> reply) mutable {
        self->OnRead(std::move(reply), std::move(done));
      });
}

void CoprocessorTask::OnRead(kv::TxnReply<kv::Walked> reply, Finished done) {
  const bool has_failed = !std::holds_alternative<kv::Walked>(reply);
  if (suspended_ == nullptr || (has_failed && !lookup_)) {
    suspended_ = nullptr;
    outcome_ = std::move(reply);
    return done();
  }
  if (has_failed) {
    // Give up the whole round. Trying its other regions could recurse once for each of them.
    suspended_->SkipLookups(suspended_->lookup_keys().size());
    lookup_.reset();
  }
  Read(std::move(done));
}

// A hit has passed the checks of any other read, and has raised max_ts. In-memory locks are not
// part of the data version, so the query must run to see whether one of them blocks it.
Result<bool> CoprocessorTask::OnSnapshot(const store::ReadView& data, const mvcc::LockMap& locks) {
  times_.snapshot = deps_.clock.Now() - created_;
  if (header_.context.trace) {
    // The tasks of a request share its trace.
    times_.read_index =
        std::min(header_.context.trace->spent(RequestTrace::Stage::kLease), times_.snapshot);
  }
  if (!cache_) return false;
  RUTILE_ASSIGN_OR_RETURN(cache_->data_version,
                          store::ReadDataVersion(data.snapshot, data.region.id));
  if (cache_->cached_version == 0 || cache_->cached_version != cache_->data_version) return false;
  RUTILE_RETURN_IF_ERROR(CheckWithin(span_, data.region));
  cache_->is_hit = locks.empty();
  return cache_->is_hit;
}

Result<std::unique_ptr<cop::Query>> CoprocessorTask::BeginRead(const store::ReadView& data,
                                                               const mvcc::View& view,
                                                               const mvcc::LockMap& locks) {
  const cop::Source source{
      .snapshot = data.snapshot,
      .view = view,
      .locks = locks,
      .within = store::BoundsOf(data.region),
      .resources = {.memory = budget_, .clock = deps_.clock, .seed = deps_.seed}};
  std::unique_ptr<cop::Query> query = std::move(suspended_);
  if (lookup_) {
    query->BeginLookups(lookup_->keys, source);
    return query;
  }
  RUTILE_RETURN_IF_ERROR(CheckWithin(span_, data.region));
  if (query == nullptr) return cop::Query::Prepare(request_, source);
  query->ResumeScan(request_, source);
  return query;
}

Result<bool> CoprocessorTask::Step(const store::ReadView& data,
                                   std::unique_ptr<cop::Query>& query) {
  if (!span_.empty())
    kv::SampleTxnKey(data, lookup_ ? lookup_->span.lower : request_.ranges.front().lower);
  RUTILE_ASSIGN_OR_RETURN(const cop::Query::Progress progress, query->Step());
  data.time_slice->CountRecord(progress.read_bytes, progress.read_keys);
  stats_ = query->stats();
  if (!progress.is_done) return false;
  lookup_ = PlanLookup(*query);
  if (!query->is_complete()) {
    suspended_ = std::move(query);
    return true;
  }
  RUTILE_ASSIGN_OR_RETURN(cop::Response result, query->Finish());
  stats_ = query->stats();
  if (result.lock && view_.must_be_latest) return mvcc::NotLatestError(view_.at);
  // The result takes over the memory that the query releases.
  query = nullptr;
  const std::size_t bytes = result.lock ? 3 * LockBytes(result.lock->lock) : 2 * result.data.size();
  if (!messages_.Grow(bytes)) return budget_.status();
  result_ = std::move(result);
  return true;
}

std::optional<CoprocessorTask::Lookup> CoprocessorTask::PlanLookup(cop::Query& query) const {
  for (auto keys = query.lookup_keys(); !keys.empty(); keys = query.lookup_keys()) {
    const std::optional<store::LeaseState> state = deps_.txn.SeekRegion(keys.front());
    if (!state) {
      query.SkipLookups(keys.size());
      break;
    }
    const store::Region& region = *state->region;
    const std::size_t begin = CountKeysBelow(keys, region.start_key);
    const std::size_t end =
        region.end_key.empty() ? keys.size() : CountKeysBelow(keys, region.end_key);
    if (!state->is_leader || begin >= end) {
      query.SkipLookups(std::max<std::size_t>(end, 1));
      continue;
    }
    query.SkipLookups(begin);
    return Lookup{
        .header = {.region = region.id,
                   .epoch = region.epoch,
                   .is_query = true,
                   .fills_cache = header_.fills_cache,
                   .context = {.deadline = header_.context.deadline,
                               .requester = header_.context.requester}},
        .span = {.lower = std::string(keys[begin]), .upper = std::string(keys[end - 1]) + '\0'},
        .keys = end - begin};
  }
  return std::nullopt;
}

template <class Response>
void CoprocessorTask::FillCommonFields(Response* out) {
  times_.total = deps_.clock.Now() - created_;
  if (!has_begun_) times_.wait = times_.total;
  times_.suspend = times_.total - times_.wait - times_.process;
  times_.read = stats_.read_time;
  kvrpcpb::ExecDetailsV2* details = out->mutable_exec_details_v2();
  FillExecDetails(times_, stats_.reads, engine_counts_, details);
  FillLegacyTimes(times_, details->mutable_time_detail());
  FillRequestUnits(stats_.work, result_.data.size(), details->mutable_ru_v2());
  FillOutcome(out);
  if (deps_.metrics != nullptr) {
    deps_.metrics->Record(times_, stats_.reads, out->data().size(), ErrorsOf(*out));
  }
}

template <class Response>
void CoprocessorTask::FillOutcome(Response* out) {
  if (const auto* error = std::get_if<store::RegionError>(&outcome_)) {
    return ToRoundedProto(*error, out->mutable_region_error());
  }
  if (const auto* status = std::get_if<Status>(&outcome_)) {
    if (!budget_.is_busy() && !(is_batched_ && budget_.has_failed())) {
      return out->set_other_error(std::string(status->message()));
    }
    const store::ServerIsBusy busy{
        .reason = is_batched_ ? "the batched task does not fit into memory; send it on its own"
                              : std::string(status->message()),
        .backoff = store::kBusyBackoff};
    return ToProto(store::RegionError(busy), out->mutable_region_error());
  }
  if (result_.lock) return ToProto(*result_.lock, out->mutable_locked());
  out->set_data(std::move(result_.data));
}

void CoprocessorTask::Fill(coprocessor::Response* out) {
  FillCommonFields(out);
  FillLegacyExecDetails(times_, stats_.reads, out->mutable_exec_details());
  if (cache_ && !ErrorsOf(*out).any()) {
    out->set_is_cache_hit(cache_->is_hit);
    out->set_cache_last_version(cache_->data_version);
    out->set_can_be_cached(result_.can_be_cached);
  }
  if (!result_.page) return;
  out->mutable_range()->set_start(result_.page->lower);
  out->mutable_range()->set_end(result_.page->upper);
}

void CoprocessorTask::Fill(coprocessor::StoreBatchTaskResponse* out) { FillCommonFields(out); }

}  // namespace rutile::rpc
