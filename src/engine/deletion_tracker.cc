#include "engine/deletion_tracker.h"

#include <utility>

namespace rutile::engine {

DeletionTracker::Ticket DeletionTracker::Begin(std::vector<UnreadableRange> ranges,
                                               bool has_files) {
  MutexLock lock(mutex_);
  return Add(std::move(ranges), has_files && lasting_snapshots_ == 0);
}

DeletionTracker::Ticket DeletionTracker::BeginRepair(UnreadableRange range) {
  MutexLock lock(mutex_);
  return Add({std::move(range)}, /*drops_files=*/true);
}

DeletionTracker::Ticket DeletionTracker::Add(std::vector<UnreadableRange> ranges,
                                             bool drops_files) {
  for (UnreadableRange& range : ranges) {
    range.code = Code::kOutOfRange;
    range.what = "a key range was deleted, imported or repaired during the read; try again";
  }
  ++in_progress_;
  readable_since_ = kNever;
  const Ticket ticket{.begin = ++now_, .drops_files = drops_files};
  by_begin_[ticket.begin] = {.ranges = std::move(ranges), .drops_files = drops_files};
  return ticket;
}

void DeletionTracker::End(const Ticket& ticket, std::uint64_t sequence) {
  MutexLock lock(mutex_);
  Deletion& deletion = by_begin_.at(ticket.begin);
  deletion.end = ++now_;
  deletion.end_sequence = sequence;
  if (--in_progress_ == 0) readable_since_ = deletion.end;
}

void DeletionTracker::ForgetEnded(const KvEngine& engine) {
  std::map<std::uint64_t, std::uint64_t> begin_by_end_sequence;
  {
    MutexLock lock(mutex_);
    for (const auto& [begin, deletion] : by_begin_) {
      if (deletion.end != kNever) begin_by_end_sequence[deletion.end_sequence] = begin;
    }
  }
  for (const auto& [sequence, begin] : begin_by_end_sequence) {
    if (engine.HasSnapshotBefore(sequence)) return;
    MutexLock lock(mutex_);
    by_begin_.erase(begin);
  }
}

void DeletionTracker::AddLastingSnapshot() {
  MutexLock lock(mutex_);
  ++lasting_snapshots_;
}

void DeletionTracker::RemoveLastingSnapshot() {
  MutexLock lock(mutex_);
  --lasting_snapshots_;
}

std::vector<UnreadableRange> DeletionTracker::Collect(Time taken) const {
  std::vector<UnreadableRange> ranges;
  MutexLock lock(mutex_);
  for (const auto& [begin, deletion] : by_begin_) {
    const bool is_affected =
        taken.earliest < deletion.end && (deletion.drops_files || taken.latest >= begin);
    if (is_affected) ranges.insert(ranges.end(), deletion.ranges.begin(), deletion.ranges.end());
  }
  return ranges;
}

}  // namespace rutile::engine
