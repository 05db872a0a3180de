#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "base/mutex.h"
#include "engine/kv_engine.h"

namespace rutile::engine {

// Tells snapshots which ranges they must not read because of KvEngine::DeleteRanges().
//
// A snapshot that is taken during a deletion would see its ranges partly deleted. If the deletion
// drops SSTs, so would all older snapshots. A logical clock ticks when a deletion begins and when
// it ends, and each snapshot notes its time. A snapshot that is newer than all deletions pays only
// for a few atomic loads.
//
// KvEngine::IngestWithoutIsolation() changes older snapshots as dropping SSTs does, and is tracked
// like such a deletion.
//
// Thread-safe.
class DeletionTracker {
 public:
  // The values of now() before and after a snapshot was taken.
  struct Time {
    std::uint64_t earliest = 0;
    std::uint64_t latest = 0;
  };
  // Identifies a deletion in progress.
  struct Ticket {
    std::uint64_t begin = 0;
    bool drops_files = false;
  };

  std::uint64_t now() const { return now_; }

  // Call this before any data in `ranges` changes. The deletion may drop SSTs only if the ticket
  // says so, which requires `has_files` and that no lasting snapshot is open.
  Ticket Begin(std::vector<UnreadableRange> ranges, bool has_files);
  // Like Begin(), for the repair of damage. Its ticket always drops files, because a lasting
  // snapshot may stay open for hours, and a replica must not stay damaged for that long.
  Ticket BeginRepair(UnreadableRange range);
  // Call this after the deletion's last write, whose sequence number is at most `sequence`.
  void End(const Ticket& ticket, std::uint64_t sequence);
  // Forgets the deletions that ended before every open snapshot of `engine`.
  void ForgetEnded(const KvEngine& engine);

  // Call the first before a lasting snapshot reads the clock, and the second when it is released.
  void AddLastingSnapshot();
  void RemoveLastingSnapshot();

  // Returns the ranges that a snapshot must not read. Call it after reading a key or creating an
  // iterator: an iterator keeps the SSTs that existed when it was created.
  std::vector<UnreadableRange> UnreadableFor(Time taken) const {
    return taken.earliest >= readable_since_ ? std::vector<UnreadableRange>() : Collect(taken);
  }

 private:
  static constexpr std::uint64_t kNever = ~std::uint64_t{0};
  struct Deletion {
    std::vector<UnreadableRange> ranges = {};
    bool drops_files = false;
    std::uint64_t end = kNever;
    std::uint64_t end_sequence = kNever;
  };

  Ticket Add(std::vector<UnreadableRange> ranges, bool drops_files) REQUIRES(mutex_);
  std::vector<UnreadableRange> Collect(Time taken) const;

  // These two change only under the mutex.
  std::atomic<std::uint64_t> now_ = 0;
  // The latest end of any deletion, which is kNever while one is in progress.
  std::atomic<std::uint64_t> readable_since_ = 0;

  mutable Mutex mutex_;
  std::map<std::uint64_t, Deletion> by_begin_ GUARDED_BY(mutex_);
  std::size_t in_progress_ GUARDED_BY(mutex_) = 0;
  std::size_t lasting_snapshots_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::engine
