#include "cop/query.h"

#include <farmhash.h>
#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "cop/exec/scan.h"

namespace rutile::cop {
namespace {

// A page ends early where its rows are large, or where what they are made of takes so much.
constexpr std::size_t kPageBytes = std::size_t{16} << 20;
// It ends earlier still when memory is tight.
constexpr std::size_t kSmallPageBytes = std::size_t{1} << 20;

// Of one row with an integer handle, as an index look-up names thousands.
bool IsOneRow(const KeyRange& range) {
  return range.lower.size() == kIntRowKeyBytes && IsTableKey(range.lower, "_r") &&
         range.upper.size() == kIntRowKeyBytes && range.lower.back() != '\xff' &&
         range.upper == KeyRange::WithPrefix(range.lower).upper;
}

mvcc::RangesReader::Options ReadingOf(const Request& request, const Job& job,
                                      const Source& source) {
  mvcc::RangesReader::Options options{.view = source.view,
                                      .is_descending = job.is_descending(),
                                      .key_only = !job.needs_values(),
                                      .within = source.within};
  // The lock is reported instead of read, and the client resolves it and retries.
  if (job.needs_commit_ts()) options.view.committed.clear();
  options.within.is_bulk = !request.fills_cache;
  for (const KeyRange& range : request.ranges) {
    if (!range.empty())
      options.ranges.push_back(
          {.keys = range, .is_point = job.has_int_handles() && IsOneRow(range)});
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

Result<JobPtr> MakeJob(const Request& request, const Source& source) {
  if (request.type == Request::kSelect) return MakeSelectJob(*request.data, source.resources);
  if (request.type == Request::kChecksum) return MakeChecksumJob(*request.data, source.resources);
  const std::string& first = request.ranges.front().lower;
  return MakeAnalyzeJob(*request.data,
                        source.view.at.value() ^ util::Fingerprint64(first.data(), first.size()),
                        source.resources);
}

}  // namespace

Status Query::CheckType(std::int64_t type) {
  if (type >= Request::kSelect && type <= Request::kChecksum) return {};
  return Status(
      Code::kUnimplemented,
      fmt::format("coprocessor requests of type {} are not supported; there are 103, 104 and 105",
                  type));
}

Result<std::unique_ptr<Query>> Query::Prepare(const Request& request, const Source& source) {
  RUTILE_RETURN_IF_ERROR(CheckType(request.type));
  if (request.ranges.empty()) {
    return Status(Code::kInvalidArgument, "a request needs a range of keys");
  }
  RUTILE_ASSIGN_OR_RETURN(JobPtr job, MakeJob(request, source));
  return std::unique_ptr<Query>(new Query(request, std::move(job), source));
}

Query::Query(const Request& request, JobPtr job, const Source& source)
    : job_(std::move(job)),
      page_rows_(request.page_rows),
      span_{.lower = request.ranges.front().lower, .upper = request.ranges.back().upper},
      lock_in_memory_(FirstLockIn(request.ranges, source.locks)),
      reader_(source.snapshot, ReadingOf(request, *job_, source)),
      reader_memory_(source.resources.memory) {}

bool Query::IsPageFull() const {
  const std::uint64_t rows = job_->answered_rows();
  if (page_rows_ == 0 || rows == 0) return false;
  const MemoryBudget& budget = reader_memory_.budget();
  const std::size_t page_bytes =
      budget.IsTight() ? kSmallPageBytes : std::min(kPageBytes, budget.max_bytes() / 8);
  return rows >= page_rows_ || job_->kept_bytes() >= page_bytes;
}

Result<Query::Progress> Query::Step() {
  if (lock_in_memory_) return Progress{.is_done = true};
  RUTILE_RETURN_IF_ERROR(reader_.Read(job_->wanted(), *job_, job_->wanted_bytes()));
  if (!reader_memory_.GrowTo(reader_.largest_pair_bytes())) return reader_memory_.budget().status();
  RUTILE_RETURN_IF_ERROR(job_->EndBatch());
  return Progress{.is_done = reader_.is_over() || job_->wanted() == 0 || IsPageFull(),
                  .read_bytes = reader_.part_bytes()};
}

Result<Answer> Query::Finish() {
  if (lock_in_memory_) return Answer{.lock = lock_in_memory_};
  // A lock behind the rows that were wanted hides none of them.
  const bool wants_more = job_->wanted() > 0;
  if (reader_.lock() && wants_more) return Answer{.lock = reader_.lock()};
  Answer answer{.processed_keys = reader_.pairs()};
  if (wants_more && !reader_.is_over()) {
    answer.page = job_->is_descending()
                      ? KeyRange{.lower = reader_.last_key(), .upper = span_.upper}
                      : KeyRange{.lower = span_.lower, .upper = reader_.last_key() + '\0'};
  }
  RUTILE_ASSIGN_OR_RETURN(answer.data, job_->Finish());
  return answer;
}

}  // namespace rutile::cop
