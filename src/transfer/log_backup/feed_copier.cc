#include "transfer/log_backup/feed_copier.h"

#include <algorithm>

#include "client/watch/change_buffer.h"
#include "job/retry.h"
#include "transfer/repository/bulk_changes.h"
#include "transfer/repository/ranges.h"

namespace rutile::backup {
namespace {

// A feed is established once the stores have scanned all of its keys, which takes long in a large
// cluster. The watch fails by itself if a region is unavailable meanwhile.
constexpr Duration kMinFeedScanTimeout = Seconds(3600);

// Returns whether a scan should replace a feed that has delivered `bytes` of one backlog. A watch
// has to sort all of it first, which can exceed the timeout.
bool IsBacklogTooLarge(std::uint64_t bytes, std::size_t buffer_bytes, const Status& feed) {
  if (feed.ok()) return bytes > 2 * buffer_bytes;
  return feed.code() == Code::kDeadlineExceeded && bytes > buffer_bytes / 4;
}

}  // namespace

bool MeansNoRawHistory(const Status& status) {
  return status.code() == Code::kOutOfRange ||
         (status.code() == Code::kFailedPrecondition && !job::EndsJob(status));
}

Status FeedCopier::Open(std::uint64_t since, bool bulk_only) {
  Close();
  RUTILE_ASSIGN_OR_RETURN(std::shared_ptr<client::Watch> watch,
                          options_.start_watch({.range = KeysOf(scope()),
                                                .is_raw = scope().is_raw(),
                                                .since = since,
                                                .bulk_only = bulk_only,
                                                .needs_timestamps = true,
                                                .spans_keyspaces = true,
                                                .gc_ttl = {},  // The log backup has a GC barrier.
                                                .max_buffer_bytes = options_.buffer_bytes}));
  auto stream = std::make_unique<ChangeStream>(*options_.work.process, std::move(watch), since,
                                               options_.buffer_bytes / 4);
  RUTILE_RETURN_IF_ERROR(stream->AwaitEstablished(std::max(options_.timeout, kMinFeedScanTimeout)));
  stream_ = std::move(stream);
  scanned_since_ = since;
  return {};
}

Result<FeedCopier::Outcome> FeedCopier::CopyTo(SegmentWriter& writer) {
  using Kind = client::Change::Kind;
  job::WorkRunner rate_limiter(options_.work, 0);
  bool has_warned = false;
  std::uint64_t backlog_bytes = 0;  // It counts transactional commits, as the watch's buffer does.
  const auto fail = [&](Status status) {
    if (IsBacklogTooLarge(backlog_bytes, options_.buffer_bytes, status)) {
      status = Status(Code::kResourceExhausted, "the backlog is larger than the feed's buffer");
    }
    const std::uint64_t position = stream_->position();
    Close();
    return Outcome{.feed = std::move(status), .position = position};
  };
  while (stream_->position() < writer.timestamp()) {
    if (IsBacklogTooLarge(backlog_bytes, options_.buffer_bytes, {})) return fail({});
    const Result<client::WatchBatch> batch = stream_->Take(writer.timestamp(), options_.timeout);
    if (!batch.ok()) return fail(batch.status());
    std::uint64_t bytes = 0;
    for (const client::Change& change : batch.value().changes) {
      bytes += change.key.size() + change.value.size();
      if (change.kind == Kind::kPut || change.kind == Kind::kDelete) {
        RUTILE_RETURN_IF_ERROR(writer.AddCommit(scope().is_raw(), change));
        if (!scope().is_raw()) backlog_bytes += client::MemoryOf(change);
        continue;
      }
      // A restore may pass such a gap, so it is recorded as a part of its deletion.
      if (change.precedes_deletion) continue;
      const BackupBulkChange bulk = ToBulkChange(change);
      writer.AddBulkChange(bulk);
      if (change.kind != Kind::kGap || std::exchange(has_warned, true)) continue;
      options_.work.on_note("warning: the log backup has a gap after " +
                            FormatTimestamp(bulk.first_ts() - 1) + ": " + DescribeGap(bulk) +
                            "; run `rutile backup create` when that operation has finished");
    }
    RUTILE_RETURN_IF_ERROR(rate_limiter.ReportProgress(0, bytes));
  }
  scanned_since_.reset();
  return Outcome{.position = writer.timestamp()};
}

BackupBulkChange FeedCopier::ToBulkChange(const client::Change& change) const {
  BackupBulkChange bulk;
  *bulk.mutable_range() = RangeOf(scope().is_raw(), {change.key, change.end_key});
  bulk.set_first_ts(change.commit_ts);
  bulk.set_last_ts(std::max(change.commit_ts, change.last_ts));
  if (change.kind != client::Change::Kind::kDeleteRange) return bulk;
  bulk.set_kind(BackupBulkChange::DELETE_RANGE);
  if (scope().is_raw()) return bulk;  // The history of raw keys survives a range deletion.
  // The watch lowers start_ts if it has scanned a region again, as after a split.
  if (change.start_ts != 0) bulk.set_first_ts(change.start_ts);
  if (scanned_since_) bulk.set_first_ts(*scanned_since_ + 1);
  return bulk;
}

}  // namespace rutile::backup
