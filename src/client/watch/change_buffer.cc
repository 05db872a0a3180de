#include "client/watch/change_buffer.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"

namespace rutile::client {
namespace {

// The buffer holds one chunk from each of this many runs. With more runs, the loaded chunks are
// spilled again as one run, which amounts to another pass of the merge sort.
constexpr std::size_t kSpillChunksPerBuffer = 256;

// Bulk changes are never dropped. They are small, and one whose timestamp was raised because it
// came late might not be reported again.
bool IsRow(const Change& change) {
  return change.kind == Change::Kind::kPut || change.kind == Change::Kind::kDelete;
}

}  // namespace

std::size_t MemoryOf(const Change& change) {
  constexpr std::size_t kNodeBytes = 48;
  return kNodeBytes + sizeof(Change) + change.key.size() + change.end_key.size() +
         change.value.size() + (change.old_value ? change.old_value->size() : 0);
}

bool ChangeBuffer::CommitOrder::operator()(const Change& a, const Change& b) const {
  return std::tie(a.commit_ts, a.start_ts, a.key, a.kind, a.end_key, a.last_ts) <
         std::tie(b.commit_ts, b.start_ts, b.key, b.kind, b.end_key, b.last_ts);
}

void ChangeBuffer::Add(Change change) {
  if (change.commit_ts > ceiling_ && IsRow(change)) return;
  const std::size_t bytes = MemoryOf(change);
  if (changes_.insert(std::move(change)).second) bytes_ += bytes;
}

Status ChangeBuffer::Prepare(std::uint64_t frontier) {
  while (true) {
    RUTILE_RETURN_IF_ERROR(Trim(frontier));
    const SpillFile::Chunk* next = spill_.oldest();
    if (next == nullptr || next->first_ts > std::min(frontier, ceiling_)) return {};
    // The oldest transaction must be whole. Loading more than that only makes batches larger.
    if (HasChangesUpTo(next->first_ts - 1) && bytes_ + next->memory > max_bytes_ / 4 * 3) return {};
    RUTILE_ASSIGN_OR_RETURN(std::vector<Change> rows, spill_.TakeOldest());
    for (Change& row : rows) Add(std::move(row));
  }
}

Status ChangeBuffer::Trim(std::uint64_t frontier) {
  if (bytes_ <= max_bytes_) return {};
  std::size_t kept = 0;
  auto it = changes_.begin();
  while (it != changes_.end() && it->commit_ts <= ceiling_) {
    const std::uint64_t ts = it->commit_ts;
    std::size_t bytes = 0;
    auto end = it;
    for (; end != changes_.end() && end->commit_ts == ts; ++end) bytes += MemoryOf(*end);
    if (kept == 0 && bytes > max_bytes_) {
      return Status(Code::kResourceExhausted,
                    "the transaction with commit_ts " + std::to_string(ts) +
                        " does not fit into the watch's buffer of " + std::to_string(max_bytes_) +
                        " bytes; watch a smaller range or use a larger buffer");
    }
    if (kept > 0 && kept + bytes > max_bytes_ / 2) break;
    kept += bytes;
    it = end;
  }
  std::vector<const Change*> rows;
  for (auto row = it; row != changes_.end() && row->commit_ts <= ceiling_; ++row) {
    if (IsRow(*row)) rows.push_back(&*row);
  }
  if (!rows.empty()) {
    const bool is_spilled = spill_.AddRun(rows, max_bytes_ / kSpillChunksPerBuffer).ok();
    RUTILE_SOMETIMES(is_spilled, "client: a watch spills changes to a file");
    RUTILE_SOMETIMES(!is_spilled, "client: a watch drops changes to read them again later");
    if (!is_spilled) ceiling_ = std::prev(it)->commit_ts;
    // The consumer has not taken what is ready. If it has stopped, the file would grow forever.
    if (it->commit_ts <= frontier) ceiling_ = std::min(ceiling_, frontier);
  }
  while (it != changes_.end()) {
    if (IsRow(*it)) {
      bytes_ -= MemoryOf(*it);
      it = changes_.erase(it);
    } else {
      ++it;
    }
  }
  return {};
}

WatchBatch ChangeBuffer::Take(std::uint64_t frontier, std::size_t batch_bytes) {
  if (const auto* spilled = spill_.oldest()) frontier = std::min(frontier, spilled->first_ts - 1);
  WatchBatch batch{.resolved_ts = frontier};
  std::size_t taken = 0;
  while (HasChangesUpTo(frontier)) {
    if (taken >= batch_bytes && changes_.begin()->commit_ts != batch.changes.back().commit_ts) {
      batch.resolved_ts = batch.changes.back().commit_ts;
      break;
    }
    batch.changes.push_back(std::move(changes_.extract(changes_.begin()).value()));
    taken += MemoryOf(batch.changes.back());
  }
  bytes_ -= taken;
  if (batch.resolved_ts >= ceiling_) {
    ceiling_ = kNoCeiling;
    spill_.Clear();
  }
  return batch;
}

void ChangeBuffer::Clear() {
  spill_.Clear();
  changes_.clear();
  bytes_ = 0;
  ceiling_ = kNoCeiling;
}

}  // namespace rutile::client
