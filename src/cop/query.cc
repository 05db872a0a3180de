#include "cop/query.h"

#include <farmhash.h>
#include <google/protobuf/io/coded_stream.h>

#include <algorithm>
#include <utility>

#include "cop/scan.h"

namespace rutile::cop {
namespace {

// A page ends early where its rows are large, or where what they are made of takes so much.
constexpr std::size_t kPageBytes = std::size_t{16} << 20;
constexpr int kDeepestRequest = 1000;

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
  if (request.type == Request::kSelect) return MakeSelectJob(*request.data, source.clock);
  if (request.type == Request::kChecksum) return MakeChecksumJob(*request.data);
  const std::string& first = request.ranges.front().lower;
  return MakeAnalyzeJob(*request.data,
                        source.view.at.value() ^ util::Fingerprint64(first.data(), first.size()));
}

}  // namespace

Status ParseRequest(std::string_view bytes, google::protobuf::MessageLite* message) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                            static_cast<int>(bytes.size()));
  in.SetRecursionLimit(kDeepestRequest);
  if (message->ParseFromCodedStream(&in) && in.ConsumedEntireMessage()) return {};
  return Status(Code::kInvalidArgument, "the request is no " + message->GetTypeName() +
                                            ", or its expressions are nested more than " +
                                            std::to_string(kDeepestRequest) + " deep");
}

Status Query::CheckType(std::int64_t type) {
  if (type >= Request::kSelect && type <= Request::kChecksum) return {};
  return Status(Code::kUnimplemented, "coprocessor requests of type " + std::to_string(type) +
                                          " are not supported; there are 103, 104 and 105");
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
      reader_(source.snapshot, ReadingOf(request, *job_, source)) {}

bool Query::IsPageFull() const {
  const std::uint64_t rows = job_->answered_rows();
  return page_rows_ > 0 && rows > 0 && (rows >= page_rows_ || job_->kept_bytes() >= kPageBytes);
}

Result<Query::Progress> Query::Step() {
  if (lock_in_memory_) return Progress{.is_done = true};
  RUTILE_RETURN_IF_ERROR(reader_.Read(job_->wanted(), *job_));
  RUTILE_RETURN_IF_ERROR(job_->EndBatch());
  const std::size_t before =
      std::exchange(most_kept_bytes_, std::max(most_kept_bytes_, job_->kept_bytes()));
  return Progress{.is_done = reader_.is_over() || job_->wanted() == 0 || IsPageFull(),
                  .read_bytes = reader_.part_bytes(),
                  .grown_bytes = most_kept_bytes_ - before};
}

Result<Answer> Query::Finish() {
  if (lock_in_memory_) return Answer{.lock = lock_in_memory_};
  // A lock behind the rows that were wanted hides none of them.
  const bool wants_more = job_->wanted() > 0;
  if (reader_.lock() && wants_more) return Answer{.lock = reader_.lock()};
  Answer answer;
  if (wants_more && !reader_.is_over()) {
    answer.page = job_->is_descending()
                      ? KeyRange{.lower = reader_.last_key(), .upper = span_.upper}
                      : KeyRange{.lower = span_.lower, .upper = reader_.last_key() + '\0'};
  }
  RUTILE_ASSIGN_OR_RETURN(answer.data, job_->Finish());
  return answer;
}

}  // namespace rutile::cop
