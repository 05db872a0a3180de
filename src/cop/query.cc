#include "cop/query.h"

#include <farmhash.h>
#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "cop/codec/request_parser.h"
#include "cop/exec/index_lookup.h"
#include "cop/exec/scan.h"

namespace rutile::cop {
namespace {

// A page ends early once the response and the executors' buffers reach this size.
constexpr std::size_t kPageBytes = std::size_t{16} << 20;
// This smaller limit applies when memory is tight.
constexpr std::size_t kSmallPageBytes = std::size_t{1} << 20;

// Returns whether `range` covers exactly one row with an integer handle. An index lookup sends
// thousands of such ranges.
bool IsPointRange(const KeyRange& range) {
  return range.lower.size() == kIntRowKeyBytes && IsTableKey(range.lower, "_r") &&
         range.upper.size() == kIntRowKeyBytes && range.lower.back() != '\xff' &&
         range.upper == KeyRange::WithPrefix(range.lower).upper;
}

// A scan that needs commit timestamps must not read through the locks of committed transactions.
// Such a lock is reported instead, and the client resolves it and retries.
mvcc::View ViewFor(bool needs_commit_ts, mvcc::View view) {
  if (needs_commit_ts) view.committed.clear();
  return view;
}

mvcc::RangesReader::Options MakeReaderOptions(const Request& request, const KeyRange& within,
                                              const RequestHandler& handler, const Source& source) {
  mvcc::RangesReader::Options options{.view = ViewFor(handler.needs_commit_ts(), source.view),
                                      .is_descending = handler.is_descending(),
                                      .key_only = !handler.needs_values(),
                                      .within = source.within};
  options.view.detects_newer_data = request.is_cache_enabled;
  options.within.is_bulk = !request.fills_cache;
  for (const KeyRange& requested : request.ranges) {
    KeyRange range = requested.Intersect(within);
    if (range.empty()) continue;
    const bool is_point = handler.has_int_handles() && IsPointRange(range);
    options.ranges.push_back({.keys = std::move(range), .is_point = is_point});
  }
  return options;
}

std::optional<mvcc::KeyIsLocked> FirstLockIn(const std::vector<mvcc::RangesReader::Range>& ranges,
                                             const mvcc::LockMap& locks) {
  for (const mvcc::RangesReader::Range& range : ranges) {
    const auto found = locks.lower_bound(range.keys.lower);
    if (found != locks.end() && range.keys.Contains(found->first)) {
      return mvcc::KeyIsLocked{.key = found->first, .lock = found->second};
    }
  }
  return std::nullopt;
}

// Returns whether the scan can be stopped and resumed for index look-ups, and whether the rows that
// they read are free of limits. Otherwise TiDB reads the rows itself.
bool AllowsLookups(const Request& request) {
  const auto is_out_of_order = [](const KeyRange& first, const KeyRange& second) {
    return first.empty() || first.upper.empty() || first.upper > second.lower;
  };
  return request.page_rows == 0 && request.page_bytes == 0 && request.page_keys == 0 &&
         std::ranges::adjacent_find(request.ranges, is_out_of_order) == request.ranges.end();
}

// Only the response to a DAG request can be a page.
std::uint64_t PageLimit(const Request& request, std::uint64_t limit) {
  return request.type == Request::kDag && limit > 0 ? limit : UINT64_MAX;
}

// Returns how many keys the next batch may read. Under a limit on keys, every key that a plan reads
// in vain can fail the statement. So batches start with one key and double, and the last key, which
// exceeds TiDB's limit, is read only if the plan still needs it.
std::uint64_t MaxBatchKeys(std::uint64_t page_keys, const mvcc::ReadStats& reads) {
  if (page_keys == UINT64_MAX) return UINT64_MAX;
  // Deleted keys take up part of a batch, so it grows with them too.
  const std::uint64_t visited = std::max(reads.keys, reads.versions);
  return std::max<std::uint64_t>(std::min(visited, page_keys - reads.keys - 1), 1);
}

Result<RequestHandlerPtr> MakeHandler(const Request& request, const Source& source) {
  if (request.type == Request::kDag) {
    DagOptions options = request.dag;
    options.looks_up_rows = options.looks_up_rows && AllowsLookups(request);
    return MakeDagHandler(*request.data, source.resources, options);
  }
  if (request.type == Request::kChecksum)
    return MakeChecksumHandler(*request.data, source.resources);
  // The request is an ANALYZE. Its random seed is derived from the read timestamp and the first
  // key.
  const std::string& first = request.ranges.front().lower;
  return MakeAnalyzeHandler(
      *request.data, source.view.at.value() ^ util::Fingerprint64(first.data(), first.size()),
      source.resources);
}

template <class Message>
Result<std::uint64_t> FallbackStartTsIn(std::string_view data) {
  // The query has no budget yet. Each thread parses one request at a time.
  constexpr std::size_t kMaxParsedBytes = std::size_t{16} << 20;
  MemoryBudget budget(kMaxParsedBytes);
  Message parsed;
  RUTILE_RETURN_IF_ERROR(ParseRequest(data, budget, &parsed).status());
  return parsed.start_ts_fallback();
}

}  // namespace

Result<std::uint64_t> Query::FallbackStartTs(std::int64_t type, std::string_view data) {
  if (type == Request::kDag) return FallbackStartTsIn<tipb::DAGRequest>(data);
  if (type == Request::kChecksum) return FallbackStartTsIn<tipb::ChecksumRequest>(data);
  return FallbackStartTsIn<tipb::AnalyzeReq>(data);
}

Status Query::CheckType(std::int64_t type) {
  if (type >= Request::kDag && type <= Request::kChecksum) return {};
  return Status(Code::kUnimplemented,
                fmt::format("coprocessor requests of type {} are not supported; the supported "
                            "types are 103, 104 and 105",
                            type));
}

Result<std::unique_ptr<Query>> Query::Prepare(const Request& request, const Source& source) {
  RUTILE_RETURN_IF_ERROR(CheckType(request.type));
  if (request.ranges.empty()) {
    return Status(Code::kInvalidArgument, "a request needs a range of keys");
  }
  RUTILE_ASSIGN_OR_RETURN(RequestHandlerPtr handler, MakeHandler(request, source));
  std::unique_ptr<Query> query(new Query(request, std::move(handler), source.resources));
  query->ResumeScan(request, source);
  return query;
}

Query::Query(const Request& request, RequestHandlerPtr handler, const Resources& resources)
    : handler_(std::move(handler)),
      index_lookup_(handler_->index_lookup()),
      clock_(resources.clock),
      page_rows_(request.page_rows),
      page_bytes_(PageLimit(request, request.page_bytes)),
      page_keys_(PageLimit(request, request.page_keys)),
      total_range_{.lower = request.ranges.front().lower, .upper = request.ranges.back().upper},
      reader_memory_(resources.memory),
      can_be_cached_(request.is_cache_enabled) {}

Result<Query::Progress> Query::Step() {
  if (lookups_) return StepLookups();
  if (scan_) return StepScan();
  return Progress{.is_done = true};
}

std::vector<std::string> Query::NextPointKeys(std::size_t limit) const {
  if (scan_) {
    return scan_->NextPointKeys(
        std::min({limit, handler_->wanted_rows(), MaxBatchKeys(page_keys_, scan_->stats())}));
  }
  if (!lookups_) return {};
  const auto keys = index_lookup_->keys().first(
      std::min({limit, index_lookup_->table_side().wanted_rows(), lookups_->keys_left}));
  return {keys.begin(), keys.end()};
}

bool Query::is_complete() const {
  if (lock_ || index_lookup_ == nullptr || index_lookup_->table_side().wanted_rows() == 0) {
    return true;
  }
  return is_scanned_ && index_lookup_->keys().empty();
}

Result<Response> Query::Finish() {
  if (lock_) return Response{.lock = lock_};
  RUTILE_ASSIGN_OR_RETURN(std::string data, handler_->Finish());
  // Unless it pages, TiDB would take a cached response that the limit on keys has ended as
  // complete.
  const bool is_truncated = page_ && page_rows_ == 0 && page_bytes_ == UINT64_MAX;
  return Response{.data = std::move(data),
                  .page = page_,
                  .rest = unscanned_,
                  .rows = handler_->response_rows(),
                  .can_be_cached = can_be_cached_ && !is_truncated && handler_->can_be_cached()};
}

QueryStats Query::stats() const {
  QueryStats stats{.reads = finished_reads_, .read_time = read_time_, .work = handler_->work()};
  if (scan_) stats.reads += scan_->stats();
  if (lookups_) stats.reads += lookups_->reader.stats();
  return stats;
}

// --- The scan of the request's ranges.

void Query::ResumeScan(const Request& request, const Source& source) {
  if (index_lookup_ != nullptr) index_lookup_->EndRound();
  if (is_scanned_) return;
  mvcc::RangesReader::Options options = MakeReaderOptions(request, unscanned_, *handler_, source);
  lock_ = FirstLockIn(options.ranges, source.locks);
  if (!lock_) scan_.emplace(source.snapshot, std::move(options));
}

Result<Query::Progress> Query::StepScan() {
  const mvcc::ReadStats before = scan_->stats();
  const Instant begin = clock_.Now();
  handler_->BeginBatch();
  RUTILE_RETURN_IF_ERROR(
      scan_->Read(std::min(handler_->wanted_rows(), MaxBatchKeys(page_keys_, before)), *handler_,
                  std::min(handler_->wanted_bytes(), page_bytes_ - before.bytes)));
  read_time_ += clock_.Now() - begin;
  if (!reader_memory_.GrowTo(scan_->largest_pair_bytes())) return reader_memory_.budget().status();
  RUTILE_RETURN_IF_ERROR(handler_->EndBatch());
  if (handler_->wanted_rows() > 0) RUTILE_RETURN_IF_ERROR(scan_->CheckLatest());
  const bool is_last =
      scan_->is_done() || handler_->wanted_rows() == 0 || IsPageFull(scan_->stats());
  const Progress progress{
      .is_done = is_last || (index_lookup_ != nullptr && index_lookup_->is_full()),
      .read_bytes = scan_->batch_bytes(),
      .read_keys = scan_->stats().keys - before.keys};
  if (progress.is_done) EndScan(is_last);
  return progress;
}

void Query::EndScan(bool is_last) {
  // A lock beyond the last needed row does not affect the result.
  const bool wants_more = handler_->wanted_rows() > 0;
  if (wants_more) lock_ = scan_->lock();
  if (wants_more && !scan_->is_done()) {
    KeyRange scanned = total_range_;
    if (handler_->is_descending()) {
      unscanned_.upper = scanned.lower = scan_->last_key();
    } else {
      unscanned_.lower = scanned.upper = scan_->last_key() + '\0';
    }
    if (is_last) page_ = std::move(scanned);
  }
  finished_reads_ += scan_->stats();
  if (scan_->met_newer_data()) can_be_cached_ = false;
  scan_.reset();
  is_scanned_ = is_last;
  if (index_lookup_ == nullptr || lock_) return;
  if (is_last) handler_->EndInput();
  index_lookup_->BeginRound();
}

std::size_t Query::MaxResponseBytes() const {
  const MemoryBudget& budget = reader_memory_.budget();
  return budget.IsTight() ? kSmallPageBytes : std::min(kPageBytes, budget.share_bytes() / 8);
}

bool Query::IsPageFull(const mvcc::ReadStats& reads) const {
  if (reads.keys >= page_keys_ || reads.bytes >= page_bytes_) return true;
  const std::uint64_t rows = handler_->response_rows();
  if (page_rows_ == 0 || rows == 0) return false;
  return rows >= page_rows_ || handler_->buffered_bytes() >= MaxResponseBytes();
}

// --- The reads of table rows for an index look-up.

std::span<const std::string_view> Query::lookup_keys() const {
  return is_complete() ? std::span<const std::string_view>() : index_lookup_->keys();
}

void Query::SkipLookups(std::size_t count) { index_lookup_->Skip(count); }

void Query::BeginLookups(std::size_t count, const Source& source) {
  const bool needs_commit_ts = index_lookup_->table_side().scan().needs_commit_ts();
  lookups_.emplace(Lookups{.reader = mvcc::Reader(source.snapshot),
                           .view = ViewFor(needs_commit_ts, source.view),
                           .locks = source.locks,
                           .keys_left = count});
}

Result<Query::Progress> Query::StepLookups() {
  Pipeline& table = index_lookup_->table_side();
  const Instant begin = clock_.Now();
  table.BeginBatch();
  Progress progress;
  for (std::size_t left = std::min(table.wanted_rows(), lookups_->keys_left);
       left > 0 && progress.read_bytes < table.wanted_bytes(); --left, --lookups_->keys_left) {
    const std::string_view key = index_lookup_->keys().front();
    mvcc::ReadResult result;
    if (!lookups_->locks.contains(key)) {
      RUTILE_ASSIGN_OR_RETURN(result, lookups_->reader.Get(key, lookups_->view));
    }
    const auto* row = std::get_if<std::optional<mvcc::FoundValue>>(&result);
    if (row == nullptr || !*row) {
      index_lookup_->Skip(1);
      continue;
    }
    const std::size_t bytes = key.size() + (*row)->value.size();
    if (!reader_memory_.GrowTo(bytes)) return reader_memory_.budget().status();
    progress.read_bytes += bytes;
    ++progress.read_keys;
    index_lookup_->Supply((*row)->value, (*row)->commit_ts);
  }
  read_time_ += clock_.Now() - begin;
  table.EndBatch();
  // The response cannot be paged, so TiDB reads the rows that do not fit into it.
  const bool is_full = handler_->buffered_bytes() >= MaxResponseBytes();
  if (is_full) index_lookup_->Disable();
  progress.is_done = is_full || lookups_->keys_left == 0 || table.wanted_rows() == 0;
  if (progress.is_done) {
    finished_reads_ += lookups_->reader.stats();
    lookups_.reset();
  }
  return progress;
}

}  // namespace rutile::cop
