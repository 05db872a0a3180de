#include <algorithm>
#include <deque>
#include <iterator>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "wal/format/read_extent.h"
#include "wal/wal_impl.h"

namespace rutile::wal {
namespace {

// What one call of Collect copies at most: writes wait for it. No more than one of their batches,
// and what takes some milliseconds to read piece by piece.
constexpr std::uint64_t kMoveBytes = std::uint64_t{1} << 20;
constexpr std::size_t kMovePieces = 1000;
// What it gives back at most of files that are not needed any more.
constexpr std::uint64_t kDiscardBytes = std::uint64_t{8} << 20;
// How much goes into one batch; entries count as they are before they are compressed.
constexpr std::uint64_t kMoveBatchBytes = std::uint64_t{1} << 20;
// Small pieces that follow each other are copied as one, up to this size: who reads one of its
// entries reads all of it.
constexpr std::uint64_t kJoinedBytes = std::uint64_t{64} << 10;
// A segment with no more than this part of it alive is emptied as soon as it is not one of the
// newest; copying costs at most this share of what is won.
constexpr std::uint64_t kCheapShare = 8;
// What a region must hold in too old segments to be named as pinning them; less is copied.
constexpr std::uint64_t kHeavyBytes = std::uint64_t{64} << 10;

}  // namespace

std::uint64_t WalImpl::FirstNeeded() const {
  MutexLock lock(mutex_);
  const auto& needed = index_.use().segments();
  return needed.empty() ? active_->header.segment : needed.begin()->first;
}

std::optional<std::uint64_t> WalImpl::SegmentToEmpty() const {
  for (const auto& [number, segment] : segments_) {
    const SegmentUse::Use use = index_.use().Of(number);
    if (use.references == 0) continue;
    // The active segment and the one before are left alone: most of what is in them goes by itself.
    if (number + 1 >= active_->header.segment) return std::nullopt;
    const bool cheap = use.live_bytes <= segment->header.bytes / kCheapShare;
    // Too many segments, and most of what is in them is dead, but behind an old one that is not:
    // copying that one, whatever it costs, wins more than it costs.
    const std::uint64_t count = active_->header.segment - number + 1;
    const bool crowded = count > static_cast<std::uint64_t>(options_.max_segments) &&
                         index_.use().total_live_bytes() < count * options_.segment_bytes / 2;
    RUTILE_SOMETIMES(crowded && !cheap, "wal: a segment with much in it is emptied");
    return cheap || crowded ? std::optional(number) : std::nullopt;
  }
  return std::nullopt;
}

std::vector<WalImpl::Move> WalImpl::PlanMoves() {
  std::vector<Move> moves;
  MutexLock lock(mutex_);
  const std::optional<std::uint64_t> segment = SegmentToEmpty();
  if (!segment) return moves;
  std::uint64_t bytes = 0;
  const auto add = [&](RegionId region, const std::optional<Piece>& piece, std::uint64_t size) {
    moves.push_back({.region = region, .piece = piece});
    bytes += size;
    needs_collect_ = bytes >= kMoveBytes || moves.size() >= kMovePieces;
  };
  for (const auto& [id, region] : index_.regions()) {
    std::uint64_t left = region.use.Of(*segment).references;
    if (left > 0 && region.state_segment == *segment) {
      add(id, std::nullopt, region.state.size());
      --left;
    }
    for (auto at = region.pieces.begin(); left > 0 && !needs_collect_; ++at) {
      if (at->second.segment != *segment) continue;
      add(id, at->second, at->second.live_bytes);
      --left;
    }
    if (!moves.empty() && RUTILE_BUGGIFY("buggify wal: less is moved in a turn")) {
      needs_collect_ = true;
    }
    if (needs_collect_) break;
  }
  return moves;
}

Status WalImpl::MoveRemains() {
  const std::vector<Move> moves = PlanMoves();
  if (moves.empty()) return Status();
  RUTILE_SOMETIMES(true, "wal: what is left of a segment is moved");
  RUTILE_SOMETIMES(needs_collect_, "wal: a segment is emptied in several turns");
  return WriteMoves(moves);
}

// As a record of a region that changes nothing.
Item WalImpl::ItemFor(const Move& move) const {
  MutexLock lock(mutex_);
  const RegionIndex& region = *index_.Find(move.region);
  Item item{.region = move.region,
            .peer = region.peer,
            .term = region.mark_term,
            .epoch = region.mark_epoch,
            .base = region.base,
            .prev = region.last};
  if (!move.piece) {
    item.state = region.state;
    return item;
  }
  const Index before = move.piece->first.Prev();
  item.moved = true;
  item.last = region.last;
  item.prev = {.term = region.TermAt(before).value_or(Term()), .index = before};
  return item;
}

Result<Entries> WalImpl::ReadMove(const Move& move) const {
  std::shared_ptr<Segment> segment;
  {
    MutexLock lock(mutex_);
    segment = segments_.at(move.piece->segment);
  }
  return ReadPiece(*segment, move.region, *move.piece);
}

Status WalImpl::WriteMoves(const std::vector<Move>& moves) {
  std::vector<PlannedItem> items;
  std::deque<Entries> entries;  // What items point to.
  std::uint64_t bytes = 0;      // Of the batch,
  std::uint64_t joined = 0;     // and of its last item.
  for (const Move& move : moves) {
    if (bytes >= kMoveBatchBytes) {
      RUTILE_RETURN_IF_ERROR(AppendMoves(std::exchange(items, {})));
      entries.clear();
      bytes = 0;
    }
    if (!move.piece) {
      items.push_back({.item = ItemFor(move)});
      bytes += items.back().item.state->size();
      continue;
    }
    RUTILE_ASSIGN_OR_RETURN(Entries read, ReadMove(move));
    // More than it takes on disk, where it is compressed.
    std::uint64_t size = 0;
    for (const Entry& entry : read) size += entry.size_bytes();
    bytes += size;
    const bool follows = !items.empty() && items.back().item.moved &&
                         items.back().item.region == move.region &&
                         items.back().item.LastEntry().index == move.piece->first.Prev();
    if (follows && joined + size <= kJoinedBytes) {
      joined += size;
      std::move(read.begin(), read.end(), std::back_inserter(entries.back()));
    } else {
      joined = size;
      entries.push_back(std::move(read));
      items.push_back({.item = ItemFor(move), .entries = &entries.back()});
    }
    EntryRuns& runs = items.back().item.runs;
    if (runs.empty() || runs.back().term != move.piece->term) {
      runs.push_back({.term = move.piece->term, .count = 0});
    }
    runs.back().count += move.piece->count;
  }
  return AppendMoves(std::move(items));
}

Status WalImpl::AppendMoves(std::vector<PlannedItem> items) {
  RUTILE_RETURN_IF_ERROR(Append(std::move(items), 2 * kBatchHeaderBytes));
  data_end_ = end_;
  return Status();
}

Status WalImpl::RetireBelow(std::uint64_t first) {
  while (true) {
    std::shared_ptr<Segment> segment;
    {
      MutexLock lock(mutex_);
      if (segments_.begin()->first >= first) break;
      segment = segments_.begin()->second;
    }
    segment->retired.store(true);
    RUTILE_RETURN_IF_ERROR(
        Settle(segment_files_.Retire(segment->header.segment, segment->header.bytes)));
    MutexLock lock(mutex_);
    segments_.erase(segments_.begin());
  }
  RUTILE_RETURN_IF_ERROR(Settle(segment_files_.SyncDirectory()));
  MutexLock lock(mutex_);
  stats_.segments = segments_.size();
  stats_.spare_segments = segment_files_.spares();
  return Status();
}

Status WalImpl::Collect() {
  RUTILE_RETURN_IF_ERROR(failure_);
  needs_collect_ = false;
  RUTILE_RETURN_IF_ERROR(MoveRemains());
  const std::uint64_t first = FirstNeeded();
  bool some = false;
  {
    MutexLock lock(mutex_);
    some = segments_.begin()->first < first;
  }
  if (some) {
    // First durable in the log, then true of the directory: whatever subset of the renames
    // survives a crash, recovery knows what is part of the log.
    first_live_ = first;
    RUTILE_RETURN_IF_ERROR(Append({}, 0));
  }
  // What is copied is durable before what it was copied from goes. And it is so now: else the sync
  // of the next write would have all of it to bring to the disk.
  RUTILE_RETURN_IF_ERROR(Sync());
  if (some) {
    RUTILE_RETURN_IF_ERROR(RetireBelow(first));
  } else {
    RUTILE_RETURN_IF_ERROR(WriteWatermark());
  }
  Status discarded = Settle(segment_files_.Discard(kDiscardBytes));
  needs_collect_ = needs_collect_ || segment_files_.has_discards();
  return discarded;
}

// So that damage to the last batch before a quiet time is seen to be damage, and not taken for a
// torn tail. It needs no sync: lost, it is as if it had never been.
Status WalImpl::WriteWatermark() {
  if (watermark_ < data_end_ && end_ + 2 * kBatchHeaderBytes <= active_->header.bytes) {
    return Append({}, kBatchHeaderBytes);
  }
  return Status();
}

std::uint64_t WalImpl::SegmentsSince(RegionId region) const {
  MutexLock lock(mutex_);
  const RegionIndex* const known = index_.Find(region);
  if (known == nullptr || segments_.empty()) return 0;
  // Something is always needed: the state, or the newest record.
  const auto oldest = segments_.lower_bound(known->use.segments().begin()->first);
  return static_cast<std::uint64_t>(std::distance(oldest, segments_.end()));
}

std::map<RegionId, Index> WalImpl::PinningRegions() const {
  std::map<RegionId, Index> pinning;
  MutexLock lock(mutex_);
  const auto wanted = static_cast<std::uint64_t>(options_.max_segments);
  if (segments_.size() <= wanted) return pinning;
  const std::uint64_t newest_old = segments_.rbegin()->first - wanted;
  const std::uint64_t heavy = std::min(kHeavyBytes, options_.segment_bytes / 16);
  for (const auto& [id, region] : index_.regions()) {
    std::uint64_t bytes = 0;
    for (const auto& [segment, use] : region.use.segments()) {
      if (segment <= newest_old) bytes += use.live_bytes;
    }
    if (bytes < heavy) continue;
    const auto last = std::find_if(region.pieces.rbegin(), region.pieces.rend(),
                                   [&](const auto& at) { return at.second.segment <= newest_old; });
    pinning.emplace(id, last->first);
  }
  return pinning;
}

}  // namespace rutile::wal
