#include "transfer/log_backup/segment_writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "transfer/repository/bulk_changes.h"
#include "transfer/repository/file_check.h"
#include "transfer/repository/layers.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

// Returns whether `segment` has nothing to say about raw keys.
bool LacksRawHistory(const BackupManifest& segment) {
  const auto is_raw = [](const auto& one) { return one.range().is_raw(); };
  return std::ranges::none_of(segment.spans(), is_raw) &&
         !CoverageOf(segment.bulk_changes(), segment.since(), segment.timestamp()).has_raw_history;
}

// Returns whether a release that knows only format 1 would restore `segment` correctly. It ignores
// raw keys and bulk changes, and restores the spans in any order.
bool FitsFirstFormat(const BackupManifest& segment) {
  if (!LacksRawHistory(segment) || segment.bulk_changes_size() != 1) return false;
  Spans spans = segment.spans();
  Sort(&spans);
  const auto overlap = [](const BackupSpan& a, const BackupSpan& b) {
    return KeysOf(a.range()).Contains(b.range().lower());
  };
  return std::ranges::adjacent_find(spans, overlap) == spans.end();
}

}  // namespace

Result<std::unique_ptr<SegmentWriter>> SegmentWriter::Open(Repository& repository,
                                                           const BackupManifest& checkpoint,
                                                           BackupManifest header,
                                                           std::uint64_t span_bytes,
                                                           job::Process& process) {
  std::unique_ptr<SegmentWriter> writer(new SegmentWriter(repository, span_bytes, process));
  writer->checkpoint_.set_format(Repository::kFormat);
  writer->checkpoint_.set_cluster_id(header.cluster_id());
  writer->checkpoint_.set_timestamp(header.timestamp());
  *writer->checkpoint_.mutable_gaps() = checkpoint.gaps();
  BackupManifest& segment = writer->segment_;
  segment = std::move(header);
  segment.set_format(Repository::kFeedFormat);
  segment.set_since(checkpoint.since() != 0 ? checkpoint.since() : checkpoint.timestamp());
  if (checkpoint.has_previous_end()) segment.set_previous_end(checkpoint.previous_end());
  *segment.mutable_bulk_changes() = checkpoint.bulk_changes();
  for (const BackupSpan& span : checkpoint.spans()) {
    RUTILE_ASSIGN_OR_RETURN(const LoadedPairs loaded, LoadCommits(repository, span));
    writer->buffers_[span.range().is_raw() ? 1 : 0] += loaded.lists.front();
  }
  return writer;
}

SegmentWriter::~SegmentWriter() {
  if (lock_ == nullptr || is_sealed_) return;
  // A put that has reported a failure may still have stored the manifest. Prune removes whatever
  // the storage refuses to remove now.
  const Segment name{.since = segment_.since(), .until = segment_.timestamp()};
  if (!repository_.RemoveSegment(name).ok()) return;
  for (const BackupSpan& span : segment_.spans()) {
    for (const BackupObject* object : ObjectsOf(span)) {
      if (!repository_.storage().Remove(object->name()).ok()) return;
    }
  }
}

Status SegmentWriter::AddCommit(bool is_raw, const client::Change& change) {
  const bool is_deleted = change.kind == client::Change::Kind::kDelete;
  std::string raw_value;
  if (is_raw && !is_deleted) raw_value = EncodeRawCommit({change.value, change.expires_at});
  std::string& buffer = buffers_[is_raw ? 1 : 0];
  pairs::Append({.key = change.key,
                 .value = is_raw ? raw_value : change.value,
                 .time = change.commit_ts,
                 .is_deleted = is_deleted},
                &buffer);
  return buffer.size() >= span_bytes_ ? Flush(is_raw, /*is_inline=*/false) : Status();
}

void SegmentWriter::AddBulkChange(const BackupBulkChange& change) {
  if (change.kind() == BackupBulkChange::DELETE_RANGE) {
    *segment_.add_bulk_changes() = change;
    return;
  }
  AddGap(change, kMaxLogGaps, segment_.mutable_bulk_changes());
  AddGap(change, kMaxLogGaps, checkpoint_.mutable_gaps());
}

Status SegmentWriter::BeginSpans() {
  RUTILE_RETURN_IF_ERROR(Lock());
  // A restore needs the older commits of a key in an earlier span.
  return Flush(/*is_raw=*/false, /*is_inline=*/false);
}

Status SegmentWriter::Lock() {
  if (lock_ != nullptr) return lock_->Check();
  RUTILE_ASSIGN_OR_RETURN(
      lock_, LocationLock::Acquire(repository_.storage(), LocationLock::Purpose::kLogBackup,
                                   {.work = {.process = &process_}}));
  return {};
}

Status SegmentWriter::AddSpan(const BackupRange& range, std::string_view list) {
  RUTILE_RETURN_IF_ERROR(Lock());
  BackupSpan span;
  *span.mutable_range() = range;
  // AddLayer() reads only the timestamps of the manifest, which no thread modifies.
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t written,
                          AddLayer(repository_, segment_, list, {}, &span));
  MutexLock lock(mutex_);
  segment_.set_written_bytes(segment_.written_bytes() + written);
  *segment_.add_spans() = std::move(span);
  return {};
}

Status SegmentWriter::Flush(bool is_raw, bool is_inline) {
  const std::string unsorted = std::exchange(buffers_[is_raw ? 1 : 0], {});
  if (unsorted.empty()) return {};
  RUTILE_ASSIGN_OR_RETURN(std::vector<pairs::Pair> commits, pairs::DecodeList(unsorted));
  SortCommits(&commits);
  std::string list;
  list.reserve(unsorted.size());
  for (const pairs::Pair& commit : commits) list += commit.record;
  const BackupRange range =
      RangeOf(is_raw, {std::string(commits.front().key), std::string(commits.back().key) + '\0'});
  if (!is_inline) return AddSpan(range, list);
  BackupSpan& span = *segment_.add_spans();
  *span.mutable_range() = range;
  span.set_pairs(commits.size());
  span.set_bytes(list.size());
  BackupLayer& layer = *span.add_layers();
  layer.set_bytes(list.size());
  layer.set_inline_pairs(std::move(list));
  return {};
}

bool SegmentWriter::ShouldSeal() const {
  if (lock_ != nullptr || segment_.has_previous_end()) return true;
  std::uint64_t bytes = buffers_[0].size() + buffers_[1].size();
  for (const BackupBulkChange& change : segment_.bulk_changes()) bytes += change.ByteSizeLong();
  return bytes > kMaxOpenBytes;
}

Status SegmentWriter::Seal() {
  if (FitsFirstFormat(segment_)) {
    segment_.set_format(Repository::kFormat);
    segment_.clear_bulk_changes();
    Sort(segment_.mutable_spans());
  }
  RUTILE_RETURN_IF_ERROR(Lock());
  RUTILE_RETURN_IF_ERROR(repository_.Save(segment_));
  is_sealed_ = true;
  return {};
}

Result<SegmentWriter::Outcome> SegmentWriter::Finish(bool must_seal) {
  const bool seals = must_seal || ShouldSeal();
  for (const bool is_raw : {false, true}) RUTILE_RETURN_IF_ERROR(Flush(is_raw, !seals));
  if (!seals) {
    Outcome outcome{.checkpoint = segment_};
    *outcome.checkpoint.mutable_gaps() = checkpoint_.gaps();
    return outcome;
  }
  RUTILE_RETURN_IF_ERROR(Seal());
  return Outcome{.checkpoint = checkpoint_, .sealed = segment_};
}

}  // namespace rutile::backup
