#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/diagnostics/log.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "kv/gc/region_gc.h"
#include "kv/txn/txn_scheduler.h"
#include "mvcc/types.h"
#include "store/region_access.h"

namespace rutile::kv {

// Runs MVCC GC on the regions that this store leads. It removes the versions that no transaction
// with a start_ts at or above the safe point can see, several regions at a time and in batches,
// through each region's Raft log (see RegionGc).
//
// A region is scanned only if enough of it may have become obsolete. Only records that were not
// below the safe point at the last scan, or were written since, can be obsolete or make others so.
// If these are few (Options::scan_one_in), and so are their bytes even if each has the region's
// largest value, the worker only raises the region's safe point and leaves the rest to compactions
// (see GcCompactionFilter). A new leader counts them with CountRecentRecords().
//
// The worker does not choose the safe point. It relies on all transactions below it having ended,
// on all stores. Clients poll the safe point too, and abort their older reads cleanly. So that they
// learn of it before a store rejects them, the worker uses a new safe point only after a delay
// (Options::safe_point_delay).
//
// Call Start() once. It runs on `executor` and, like the scheduler, must be destroyed after that
// has stopped. totals() is thread-safe.
class GcWorker {
 public:
  struct Options {
    // The time between polls of the safe point. Zero disables GC.
    Duration interval = Seconds(1);
    // The time from learning a safe point until it is used.
    Duration safe_point_delay = {};
    // A region is scanned if at least one in this many of its records or bytes may be obsolete.
    std::uint64_t scan_one_in = 20;
    // The regions that are collected at a time. Most of them wait for a commit.
    std::size_t concurrent_regions = 8;
    RegionGc::Options region = {};
    // Says whether all nodes know RegionMetadata::collected_below.
    std::function<bool()> may_record = [] { return true; };
  };
  struct Deps {
    store::RegionAccess& store;
    const engine::KvEngine& engine;
    TxnScheduler& scheduler;
    Executor& executor;
    const Clock& clock;
    Logger& logger;
    // Returns the safe point known to this node. It may be stale, but never decreases.
    std::function<mvcc::Timestamp()> safe_point = {};
    // The answer may be stale, so it only saves work. See RegionGc::Request for the other.
    std::function<bool()> is_paused = [] { return false; };
    std::function<void(UniqueFunction<void(bool)>)> confirm = {};
    // Returns the executor that scans a region. If it is null, `executor` scans all.
    std::function<Executor&(RegionId)> executor_for = {};
  };
  // Statistics since the process started.
  struct Totals {
    mvcc::Timestamp safe_point = {};  // The safe point in use.
    std::uint64_t records = 0;        // Write records removed.
    std::uint64_t scanned = 0;        // Write records scanned.
    std::uint64_t regions = 0;        // Regions scanned to their end.
    std::uint64_t skipped = 0;        // Regions not scanned, because little had changed.
    std::uint64_t failures = 0;       // Region runs that failed and will be repeated.
    std::size_t waiting = 0;          // Led regions that GC has yet to bring to the safe point.
  };

  GcWorker(Deps deps, const Options& options)
      : deps_(std::move(deps)), options_(options), batch_records_(options.region.remove_records) {}

  void Start();
  // Call it on the executor.
  void SetSafePointDelay(Duration safe_point_delay) {
    options_.safe_point_delay = safe_point_delay;
  }
  Totals totals() const;

 private:
  // The result of a complete scan of a region by this store.
  struct Pass {
    // Store::RecordsChanged() at the start of the scan, plus the records that the scan removed.
    std::uint64_t changed = 0;
    std::size_t records = 0;  // The records left in the region.
    std::size_t above = 0;    // Those of them at or above the safe point.
  };
  // The GC progress of one region on this store.
  struct RegionState {
    mvcc::Timestamp reached = {};   // The last safe point that was handled.
    std::optional<Pass> pass = {};  // The last complete scan.
    // The region's merge count at that time. A later merge adds unknown data and resets the state.
    std::uint64_t merges = 0;
  };

  // One collection of a region.
  struct Run {
    RegionGc::Request request = {};
    std::uint64_t changed = 0;          // Store::RecordsChanged() at its start.
    std::uint64_t merges = 0;           // The region's merge count at its start.
    std::optional<Pass> recalled = {};  // See RecallPass().
  };

  // A safe point that is not in use yet, and when it was learned.
  struct PendingSafePoint {
    mvcc::Timestamp safe_point = {};
    Instant at = {};
  };

  // Reads the node's safe point, and advances `safe_point_` to the newest one whose delay has
  // passed.
  void UpdateSafePoint();
  // Returns how many records may have become obsolete since the last scan, or nullopt if that is
  // unknown.
  std::optional<std::uint64_t> CountCandidates(RegionId region, const RegionState& state) const;
  // Returns whether so many obsolete values could take much of the region's space. It may block,
  // and runs on any thread.
  bool MayFreeMuch(RegionId region, std::uint64_t candidates) const;
  // Queues the regions that need GC and starts on the first ones. If there is none, it polls again
  // later.
  void Poll();
  // Starts on the next queued regions, or polls once all have been collected.
  void CollectNext();
  void Collect(RegionId region);
  // Estimates what a scan would find now, if one is recorded. It may block, and runs on any thread.
  std::optional<Pass> RecallPass(RegionId region) const;
  void OnRegionFinished(const Run& run, const RegionGc::Completion& completion);
  // Proposes the safe point of a complete scan, for the leaders that follow.
  void RecordScan(const Run& run);

  Deps deps_;
  Options options_;
  // The fields from here to `batch_records_` are used only on the executor.
  //
  // The safe point in use, as of the last poll.
  mvcc::Timestamp safe_point_;
  std::deque<PendingSafePoint> pending_safe_points_;  // Ascending, at most one per poll.
  // The safe point and Store::changes() at the last poll. While both are unchanged, another pass
  // over all regions would find nothing new.
  std::pair<mvcc::Timestamp, std::uint64_t> last_polled_ = {};
  std::deque<RegionId> queue_;  // Regions found by the last poll and not yet started.
  std::size_t running_ = 0;     // The regions that are being collected.
  // The progress of every data region that has a replica on this store.
  std::map<RegionId, RegionState> regions_;
  std::set<RegionId> failed_;  // Not retried until the worker has paused.
  std::size_t batch_records_;  // Records per removal command. It shrinks under memory pressure.

  mutable Mutex mutex_;
  Totals totals_ GUARDED_BY(mutex_);
};

}  // namespace rutile::kv
