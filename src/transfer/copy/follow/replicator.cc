#include "transfer/copy/follow/replicator.h"

#include <algorithm>
#include <utility>

#include "transfer/copy/comparison.h"

namespace rutile::copy {
namespace {

// Each change counts this much in addition to its bytes, which bounds the number of small ones.
constexpr std::size_t kChangeOverheadBytes = 64;

std::vector<KeyRange> MergeOverlapping(std::vector<KeyRange> ranges) {
  std::ranges::sort(ranges, {}, &KeyRange::lower);
  std::vector<KeyRange> merged;
  for (KeyRange& range : ranges) {
    if (merged.empty() || (!merged.back().upper.empty() && merged.back().upper < range.lower)) {
      merged.push_back(std::move(range));
    } else if (!merged.back().Contains(range)) {
      merged.back().upper = std::move(range.upper);
    }
  }
  return merged;
}

}  // namespace

Replicator::Replicator(const ReplicatorOptions& options, const Position& position, Side& source,
                       Side& destination, Host& host, const Clock& clock)
    : options_(options),
      source_(source),
      destination_(destination),
      host_(host),
      clock_(clock),
      position_(position),
      received_(position.checkpoint) {}

Status Replicator::Add(client::WatchBatch batch) {
  for (client::Change& change : batch.changes) {
    const bool is_boundary = change.commit_ts > received_ || position_.checkpoint == 0;
    if (is_boundary && bytes_ >= options_.write_bytes) RUTILE_RETURN_IF_ERROR(Flush());
    // Without a checkpoint, the position has no timestamps, even if some changes do.
    if (position_.checkpoint != 0) received_ = std::max(received_, change.commit_ts);
    Collect(std::move(change));
  }
  if (position_.checkpoint != 0) received_ = std::max(received_, batch.resolved_ts);
  return {};
}

void Replicator::Collect(client::Change change) {
  using Kind = client::Change::Kind;
  bytes_ += change.key.size() + change.value.size() + kChangeOverheadBytes;
  if (change.kind == Kind::kDeleteRange || change.kind == Kind::kGap) {
    const std::uint64_t last_ts =
        position_.checkpoint == 0 ? 0 : std::max(change.commit_ts, change.last_ts);
    bulk_changes_.push_back({{std::move(change.key), std::move(change.end_key)}, last_ts});
    return;
  }
  std::optional<Pair>& row = rows_[std::move(change.key)];
  row.reset();
  if (change.kind == Kind::kDelete) return;
  Ttl ttl;
  if (change.expires_at != 0 && options_.preserves_ttls) {
    const std::uint64_t unix_now = clock_.WallMillis() / 1000;
    if (change.expires_at <= unix_now) return;
    const Instant now = clock_.Now();
    ttl = {.seconds = change.expires_at - unix_now, .asked = now, .answered = now};
  }
  row = Pair{.value = std::move(change.value), .ttl = ttl};
}

Status Replicator::Flush() {
  if (received_ < position_.pending) return {};
  const std::vector<KeyRange> ranges = TakeCompleteRanges();
  for (const BulkChange& incomplete : bulk_changes_) {
    position_.consistent_from = std::max(position_.consistent_from, incomplete.last_ts);
  }
  if (!ranges.empty()) {
    RUTILE_RETURN_IF_ERROR(WriteWithRanges(ranges));
  } else if (!rows_.empty()) {
    RUTILE_RETURN_IF_ERROR(WriteRows());
  }
  position_.checkpoint = received_;
  bytes_ = 0;
  return {};
}

std::vector<KeyRange> Replicator::TakeCompleteRanges() {
  std::vector<KeyRange> ranges;
  for (BulkChange& change : std::exchange(bulk_changes_, {})) {
    if (change.last_ts > received_) {
      bulk_changes_.push_back(std::move(change));
    } else {
      ranges.push_back(std::move(change.range));
    }
  }
  return MergeOverlapping(std::move(ranges));
}

Result<std::optional<Replicator::Rows>> Replicator::CompareRanges(
    const std::vector<KeyRange>& ranges) {
  Rows differences;
  std::size_t bytes = 0;
  for (const KeyRange& range : ranges) {
    Comparison comparison(source_, destination_, range, Comparison::Expiring::kReport, clock_);
    while (comparison.next()) {
      RUTILE_ASSIGN_OR_RETURN(Step step, comparison.Advance());
      bytes += step.source_bytes + step.source_pairs * kChangeOverheadBytes;
      for (std::string& key : step.changes.deletes) {
        bytes += key.size() + kChangeOverheadBytes;
        differences.emplace(std::move(key), std::nullopt);
      }
      for (Pair& pair : step.changes.puts) {
        differences.emplace(std::move(pair.key),
                            Pair{.value = std::move(pair.value), .ttl = pair.ttl});
      }
      if (bytes > options_.atomic_range_bytes) return std::optional<Rows>();
    }
  }
  return std::optional(std::move(differences));
}

Status Replicator::WriteWithRanges(const std::vector<KeyRange>& ranges) {
  std::optional<Rows> differences;
  if (!options_.is_raw) {
    host_.ReadSourceAt(received_);
    RUTILE_ASSIGN_OR_RETURN(differences, CompareRanges(ranges));
  }
  if (differences) {
    // The comparison supersedes the rows in its ranges, which a deletion may have removed.
    for (const KeyRange& range : ranges) {
      rows_.erase(rows_.lower_bound(range.lower),
                  range.upper.empty() ? rows_.end() : rows_.lower_bound(range.upper));
    }
    rows_.merge(*differences);
    return WriteRows();
  }
  // The rows go first, so that the copy, which is not atomic, writes no part of a transaction.
  position_.consistent_from = std::max(position_.consistent_from, received_);
  RUTILE_RETURN_IF_ERROR(WriteRows());
  for (const KeyRange& range : ranges) RUTILE_RETURN_IF_ERROR(host_.CopyRange(range));
  if (options_.is_raw && position_.checkpoint != 0) {
    // Raw keys have no snapshot, so the copy has seen changes that the feed has yet to deliver.
    RUTILE_ASSIGN_OR_RETURN(position_.consistent_from, host_.GetSourceTimestamp());
  }
  return {};
}

Status Replicator::WriteRows() {
  if (position_.checkpoint != 0) {
    position_.pending = received_;
    RUTILE_RETURN_IF_ERROR(host_.SavePosition(position_));
  }
  if (rows_.empty()) return {};
  Changes changes;
  while (!rows_.empty()) {
    Rows::node_type row = rows_.extract(rows_.begin());
    if (row.mapped()) {
      row.mapped()->key = std::move(row.key());
      changes.puts.push_back(*std::move(row.mapped()));
    } else {
      changes.deletes.push_back(std::move(row.key()));
    }
  }
  return destination_.Write(std::move(changes)).WithContext("writing to the destination");
}

}  // namespace rutile::copy
