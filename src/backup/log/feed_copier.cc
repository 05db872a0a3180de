#include "backup/log/feed_copier.h"

#include <algorithm>

#include "backup/ranges.h"
#include "backup/repository/bulk_changes.h"

namespace rutile::backup {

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
  auto stream = std::make_unique<ChangeStream>(std::move(watch), since, options_.buffer_bytes / 4);
  RUTILE_RETURN_IF_ERROR(stream->AwaitEstablished(options_.timeout));
  stream_ = std::move(stream);
  scanned_since_ = since;
  return {};
}

Result<FeedCopier::Outcome> FeedCopier::CopyTo(SegmentWriter& writer) {
  using Kind = client::Change::Kind;
  WorkRunner rate_limiter(options_.work, 0);
  bool has_warned = false;
  while (stream_->position() < writer.timestamp()) {
    const Result<client::WatchBatch> batch = stream_->Take(writer.timestamp(), options_.timeout);
    if (!batch.ok()) {
      const std::uint64_t position = stream_->position();
      Close();
      return Outcome{.feed = batch.status(), .position = position};
    }
    std::uint64_t bytes = 0;
    for (const client::Change& change : batch.value().changes) {
      bytes += change.key.size() + change.value.size();
      if (change.kind == Kind::kPut || change.kind == Kind::kDelete) {
        RUTILE_RETURN_IF_ERROR(writer.AddCommit(scope().is_raw(), change));
        continue;
      }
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
  if (change.kind == client::Change::Kind::kDeleteRange) {
    bulk.set_kind(BackupBulkChange::DELETE_RANGE);
    if (scanned_since_) bulk.set_first_ts(*scanned_since_ + 1);
  }
  return bulk;
}

}  // namespace rutile::backup
