#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "feed/context.h"
#include "kv/changes/change_tap.h"

namespace rutile::feed {

// Knows the locks that hold back the resolved timestamp of a region, so that the lock CF and its
// tombstones need not be scanned each time. Commands only say which keys to look at; the locks
// themselves are always read from a snapshot.
//
// Of the locks that do not fit, it keeps only the lowest bound. It cannot tell when those are
// removed, so it renews that bound by scanning the lock CF, one page in each idle interval.
class LockTracker {
 public:
  LockTracker(Context& context, engine::Bounds bounds)
      : context_(context), bounds_(std::move(bounds)) {}
  ~LockTracker() { context_.lock_bytes -= bytes_; }
  LockTracker(const LockTracker&) = delete;
  LockTracker& operator=(const LockTracker&) = delete;

  // Moves on to `snapshot`. `commands` are those since the snapshot of the previous call.
  // Returns whether a range deletion among them may have destroyed a lock.
  Result<bool> Update(const engine::Snapshot& snapshot,
                      const std::vector<kv::TappedCommand>& commands);
  // Returns whether Update() should be called even though there are no commands.
  bool IsScanDue(Instant now) const { return (needs_scan_ || scan_from_) && now >= next_scan_at_; }
  // Returns the highest timestamp at which none of the locks can commit, or zero if it is unknown.
  mvcc::Timestamp Bound() const;

 private:
  // The fields of a lock that determine its bound. Most locks of a transaction have the same.
  struct Holder {
    mvcc::Timestamp start_ts = {};
    mvcc::Timestamp min_commit_ts = {};
    bool is_pipelined = false;

    friend auto operator<=>(const Holder&, const Holder&) = default;
  };

  Status ScanPage(const engine::Snapshot& snapshot);
  Status Add(std::string_view key, std::string_view record);
  void Remove(std::string_view key);

  Context& context_;
  const engine::Bounds bounds_;
  std::map<std::string, Holder, std::less<>> locks_;
  std::map<Holder, std::size_t> holders_;  // It has the number of locks of each.
  std::size_t bytes_ = 0;
  // The bound of the locks that are not in `locks_`. It is zero until the first scan has ended.
  mvcc::Timestamp untracked_bound_;
  mvcc::Timestamp scanned_bound_;         // The same for those that were seen since the scan began.
  std::optional<std::string> scan_from_;  // It is set while a scan is incomplete.
  bool needs_scan_ = true;
  Instant next_scan_at_;
};

}  // namespace rutile::feed
