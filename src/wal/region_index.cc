#include "wal/region_index.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace rutile::wal {
namespace {

Pieces PiecesOf(const Item& item, std::uint64_t segment, std::uint64_t block_offset) {
  Pieces pieces;
  const std::uint64_t total = item.EntryCount();
  Index first = item.prev.index.Next();
  std::uint32_t skip = 0;
  for (const EntryRun& run : item.runs) {
    pieces.push_back({.first = first,
                      .term = run.term,
                      .count = run.count,
                      .skip = skip,
                      .block_bytes = item.block_bytes,
                      .live_bytes = static_cast<std::uint32_t>(std::uint64_t{item.block_bytes} *
                                                               run.count / total),
                      .segment = segment,
                      .offset = block_offset});
    first = first.Plus(run.count);
    skip += run.count;
  }
  return pieces;
}

Status Contradiction(const Item& item, const std::string& what) {
  return Status(Code::kCorruption, "the record of region " + ToString(item.region) +
                                       " contradicts the ones before it: " + what);
}

// The term at `index` as the records so far tell it; the last entry's is known when its run is not.
std::optional<Term> TermIn(const RegionIndex& region, Index index) {
  return index == region.last.index ? region.last.term : region.TermAt(index);
}

}  // namespace

void SegmentUse::Add(std::uint64_t segment, std::uint64_t bytes) {
  Use& use = uses_[segment];
  ++use.references;
  use.live_bytes += bytes;
  total_ += bytes;
}

void SegmentUse::Remove(std::uint64_t segment, std::uint64_t bytes) {
  const auto use = uses_.find(segment);
  RUTILE_CHECK(use != uses_.end() && use->second.live_bytes >= bytes && total_ >= bytes);
  use->second.live_bytes -= bytes;
  total_ -= bytes;
  if (--use->second.references == 0) uses_.erase(use);
}

SegmentUse::Use SegmentUse::Of(std::uint64_t segment) const {
  const auto use = uses_.find(segment);
  return use == uses_.end() ? Use{} : use->second;
}

std::optional<Term> RegionIndex::TermAt(Index index) const {
  if (index == base.index) return base.term;
  const auto piece = Find(index);
  if (piece == pieces.end() || index < piece->second.first) return std::nullopt;
  return piece->second.term;
}

const RegionIndex* LogIndex::Find(RegionId region) const {
  const auto found = regions_.find(region);
  return found == regions_.end() ? nullptr : &found->second;
}

Status LogIndex::Apply(const Item& item, std::uint64_t segment, std::uint64_t block_offset) {
  auto found = regions_.find(item.region);
  if (item.clean || (found != regions_.end() && found->second.peer != item.peer)) {
    if (found != regions_.end()) {
      DropAll(found->second);
      Pin(found->second, 0);
      regions_.erase(found);
      found = regions_.end();
    }
    if (item.clean) return Status();
  }
  const bool fresh = found == regions_.end();
  RegionIndex& region = fresh ? regions_[item.region] : found->second;
  region.peer = item.peer;
  region.mark_term = item.term;
  region.mark_epoch = item.epoch;
  const Pieces pieces = PiecesOf(item, segment, block_offset);
  RUTILE_RETURN_IF_ERROR(item.moved ? ApplyMoved(region, fresh, item, pieces)
                                    : ApplyAppend(region, fresh, item, pieces));
  if (item.state) region.state = *item.state;
  // Every item says where the log begins and ends, so without a state the newest one is enough.
  if (item.state || region.state.empty()) Pin(region, segment);
  return Status();
}

Status LogIndex::ApplyAppend(RegionIndex& region, bool fresh, const Item& item,
                             const Pieces& pieces) {
  if (fresh || item.reset) {
    DropAll(region);
    // The item's base is after its compaction; what it appends may begin below.
    region.base =
        std::min(item.base.index, item.prev.index) == item.base.index ? item.base : item.prev;
    region.last = item.prev;
  } else {
    if (item.prev.index > region.last.index || item.prev.index < region.base.index) {
      return Contradiction(item, "it follows " + ToString(item.prev) + ", the log is (" +
                                     ToString(region.base) + ", " + ToString(region.last) + "]");
    }
    const std::optional<Term> term = TermIn(region, item.prev.index);
    if (term && *term != item.prev.term) {
      return Contradiction(item, "it follows " + ToString(item.prev) +
                                     ", the entry there is of term " + ToString(*term));
    }
    // Most appends cut and compact nothing, and with many regions each search misses the cache.
    if (item.prev.index < region.last.index) {
      Drop(region, SplitAfter(region, item.prev.index), region.pieces.end());
    }
    region.last = item.prev;
  }
  Insert(region, region.pieces.end(), pieces);
  region.last = item.LastEntry();
  if (item.base.index < region.base.index || item.base.index > region.last.index) {
    return Contradiction(item, "its base " + ToString(item.base) + " is outside of (" +
                                   ToString(region.base) + ", " + ToString(region.last) + "]");
  }
  const std::optional<Term> base_term = TermIn(region, item.base.index);
  if (base_term && *base_term != item.base.term) {
    return Contradiction(item, "its base is " + ToString(item.base) +
                                   ", the entry there is of term " + ToString(*base_term));
  }
  if (item.base == region.base) return Status();
  // Before begin() is asked for: the first piece may become two.
  const auto rest = SplitAfter(region, item.base.index);
  Drop(region, region.pieces.begin(), rest);
  region.base = item.base;
  return Status();
}

Status LogIndex::ApplyMoved(RegionIndex& region, bool fresh, const Item& item,
                            const Pieces& pieces) {
  if (fresh) {
    region.base = item.base;
    region.last = item.last;
  } else if (region.base != item.base || region.last != item.last) {
    return Contradiction(item, "it says (" + ToString(item.base) + ", " + ToString(item.last) +
                                   "], the log is (" + ToString(region.base) + ", " +
                                   ToString(region.last) + "]");
  }
  const Index to = item.LastEntry().index;
  if (item.prev.index < region.base.index || to > region.last.index || pieces.empty()) {
    return Contradiction(item, "it copies what is not in the log");
  }
  for (const LogId& id : {item.prev, item.LastEntry()}) {
    const std::optional<Term> term = region.TermAt(id.index);
    if (term && *term != id.term) {
      return Contradiction(
          item, "it copies " + ToString(id) + ", the entry there is of term " + ToString(*term));
    }
  }
  // The copy takes the place of what it was copied from. First the later end: the other iterator
  // would be that of a piece which is split once more.
  const auto behind = SplitAfter(region, to);
  Drop(region, SplitAfter(region, item.prev.index), behind);
  Insert(region, behind, pieces);
  return Status();
}

void LogIndex::Need(RegionIndex& region, std::uint64_t segment, std::uint64_t bytes) {
  region.use.Add(segment, bytes);
  use_.Add(segment, bytes);
}

void LogIndex::Release(RegionIndex& region, std::uint64_t segment, std::uint64_t bytes) {
  region.use.Remove(segment, bytes);
  use_.Remove(segment, bytes);
}

PieceMap::iterator LogIndex::SplitAfter(RegionIndex& region, Index last) {
  const auto found = region.pieces.upper_bound(last);
  if (found == region.pieces.end() || found->second.first > last) return found;
  Piece& rest = found->second;
  Piece before = rest;
  before.count = static_cast<std::uint32_t>(last.DistanceFrom(rest.first) + 1);
  before.live_bytes =
      static_cast<std::uint32_t>(std::uint64_t{rest.live_bytes} * before.count / rest.count);
  rest.first = last.Next();
  rest.skip += before.count;
  rest.count -= before.count;
  rest.live_bytes -= before.live_bytes;
  Need(region, before.segment, 0);  // Its bytes are counted already.
  region.pieces.emplace_hint(found, last, before);
  return found;
}

void LogIndex::Drop(RegionIndex& region, PieceMap::iterator begin, PieceMap::iterator end) {
  for (auto piece = begin; piece != end; ++piece) {
    Release(region, piece->second.segment, piece->second.live_bytes);
  }
  region.pieces.erase(begin, end);
}

void LogIndex::Insert(RegionIndex& region, PieceMap::iterator behind, const Pieces& pieces) {
  for (const Piece& piece : pieces) {
    Need(region, piece.segment, piece.live_bytes);
    region.pieces.emplace_hint(behind, piece.last(), piece);
  }
}

void LogIndex::Pin(RegionIndex& region, std::uint64_t segment) {
  if (region.state_segment == segment) return;
  if (segment != 0) Need(region, segment, 0);
  if (region.state_segment != 0) Release(region, region.state_segment, 0);
  region.state_segment = segment;
}

Status LogIndex::CheckComplete(RegionId id, const RegionIndex& region) {
  Index next = region.base.index.Next();
  for (const auto& [last, piece] : region.pieces) {
    if (piece.first != next) break;
    next = last.Next();
  }
  if (next == region.last.index.Next()) return Status();
  return Status(Code::kCorruption, "the log of region " + ToString(id) + " is (" +
                                       ToString(region.base) + ", " + ToString(region.last) +
                                       "], but entry " + ToString(next) + " is in no segment");
}

RegionLog LogIndex::Describe(const RegionIndex& region) const {
  RegionLog log{.peer = region.peer, .base = region.base, .last = region.last};
  for (const auto& [last, piece] : region.pieces) {
    if (log.runs.empty() || log.runs.back().term != piece.term) {
      log.runs.push_back({.start = piece.first, .term = piece.term});
    }
    if (!IsLost(piece)) continue;
    if (!log.lost) log.lost = LostEntries{.first = {piece.term, piece.first}};
    log.lost->last = {piece.term, last};
  }
  log.state = region.state;
  return log;
}

}  // namespace rutile::wal
