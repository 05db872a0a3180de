#include "cop/query.h"

#include <farmhash.h>
#include <fmt/core.h>

#include <algorithm>
#include <utility>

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

mvcc::RangesReader::Options MakeReaderOptions(const Request& request, const RequestHandler& handler,
                                              const Source& source) {
  mvcc::RangesReader::Options options{.view = source.view,
                                      .is_descending = handler.is_descending(),
                                      .key_only = !handler.needs_values(),
                                      .within = source.within};
  // Do not read through the locks of committed transactions. Such a lock is reported instead, and
  // the client resolves it and retries.
  if (handler.needs_commit_ts()) options.view.committed.clear();
  options.within.is_bulk = !request.fills_cache;
  for (const KeyRange& range : request.ranges) {
    if (!range.empty())
      options.ranges.push_back(
          {.keys = range, .is_point = handler.has_int_handles() && IsPointRange(range)});
  }
  return options;
}

std::optional<mvcc::KeyIsLocked> FirstLockIn(const std::vector<KeyRange>& ranges,
                                             const mvcc::LockMap& locks) {
  for (const KeyRange& range : ranges) {
    const auto found = locks.lower_bound(range.lower);
    if (found != locks.end() && range.Contains(found->first)) {
      return mvcc::KeyIsLocked{.key = found->first, .lock = found->second};
    }
  }
  return std::nullopt;
}

Result<RequestHandlerPtr> MakeHandler(const Request& request, const Source& source) {
  if (request.type == Request::kDag) return MakeDagHandler(*request.data, source.resources);
  if (request.type == Request::kChecksum)
    return MakeChecksumHandler(*request.data, source.resources);
  // The request is an ANALYZE. Its random seed is derived from the read timestamp and the first
  // key.
  const std::string& first = request.ranges.front().lower;
  return MakeAnalyzeHandler(
      *request.data, source.view.at.value() ^ util::Fingerprint64(first.data(), first.size()),
      source.resources);
}

}  // namespace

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
  return std::unique_ptr<Query>(new Query(request, std::move(handler), source));
}

Query::Query(const Request& request, RequestHandlerPtr handler, const Source& source)
    : handler_(std::move(handler)),
      page_rows_(request.page_rows),
      total_range_{.lower = request.ranges.front().lower, .upper = request.ranges.back().upper},
      lock_in_memory_(FirstLockIn(request.ranges, source.locks)),
      reader_(source.snapshot, MakeReaderOptions(request, *handler_, source)),
      reader_memory_(source.resources.memory) {}

bool Query::IsPageFull() const {
  const std::uint64_t rows = handler_->response_rows();
  if (page_rows_ == 0 || rows == 0) return false;
  const MemoryBudget& budget = reader_memory_.budget();
  const std::size_t page_bytes =
      budget.IsTight() ? kSmallPageBytes : std::min(kPageBytes, budget.max_bytes() / 8);
  return rows >= page_rows_ || handler_->buffered_bytes() >= page_bytes;
}

Result<Query::Progress> Query::Step() {
  if (lock_in_memory_) return Progress{.is_done = true};
  RUTILE_RETURN_IF_ERROR(
      reader_.Read(handler_->wanted_rows(), *handler_, handler_->wanted_bytes()));
  if (!reader_memory_.GrowTo(reader_.largest_pair_bytes())) return reader_memory_.budget().status();
  RUTILE_RETURN_IF_ERROR(handler_->EndBatch());
  return Progress{.is_done = reader_.is_done() || handler_->wanted_rows() == 0 || IsPageFull(),
                  .read_bytes = reader_.batch_bytes()};
}

Result<Response> Query::Finish() {
  if (lock_in_memory_) return Response{.lock = lock_in_memory_};
  // A lock beyond the last needed row does not affect the result.
  const bool wants_more = handler_->wanted_rows() > 0;
  if (reader_.lock() && wants_more) return Response{.lock = reader_.lock()};
  Response response{.processed_keys = reader_.stats().keys};
  if (wants_more && !reader_.is_done()) {
    response.page = handler_->is_descending()
                        ? KeyRange{.lower = reader_.last_key(), .upper = total_range_.upper}
                        : KeyRange{.lower = total_range_.lower, .upper = reader_.last_key() + '\0'};
  }
  RUTILE_ASSIGN_OR_RETURN(response.data, handler_->Finish());
  return response;
}

}  // namespace rutile::cop
