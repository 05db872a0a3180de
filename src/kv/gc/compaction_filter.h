#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "engine/compaction_filter.h"
#include "engine/kv_engine.h"
#include "mvcc/types.h"
#include "store/data_watcher.h"
#include "store/region/region.h"

namespace rutile::kv {

// The compaction filter for MVCC GC. It drops obsolete versions from the write CF while the engine
// compacts it, on each replica independently. Where compactions run anyway, GC then needs no Raft
// log entries and no scan of the region.
//
// A version that a region's safe point makes obsolete is invisible on every replica: reads below
// the safe point are rejected, and for all other reads a newer version hides it. So replicas may
// drop it at different times. Two kinds of records are left to the region's leader (see RegionGc):
//   - A delete record that is the newest version, because the versions it hides may be in files
//     outside this compaction. The leader removes it together with them.
//   - A version whose value is in the default CF, because the filter cannot remove both atomically.
//
// A safe point takes effect only when it is durable, or a crash could leave a region with versions
// missing above its safe point. It must also be visible in all open snapshots, because a reader
// checks the safe point of its own snapshot.
//
// Thread-safe.
class GcCompactionFilter final : public engine::CompactionFilter,
                                 public store::DataWatcher,
                                 public std::enable_shared_from_this<GcCompactionFilter> {
 public:
  // Create it with std::make_shared.
  explicit GcCompactionFilter(const engine::KvEngine& engine) : engine_(engine) {}

  // Must be called before the engine is destroyed. Compactions still run during its destruction,
  // when their passes may no longer read it. They keep the versions of their remaining keys.
  void Close();

  // These implement DataWatcher. A region's safe point never decreases.
  void OnRegionPresent(const store::Region& region) override;
  void OnRegionRemoved(RegionId region) override;

  std::unique_ptr<Pass> BeginPass(engine::ColumnFamily family, std::uint64_t seen) override;

  // Returns the number of records dropped since the process started.
  std::uint64_t dropped() const { return dropped_.load(std::memory_order_relaxed); }

 private:
  class FilterPass;
  // A safe point, and an engine sequence number at which it had been written.
  struct SafePointUpdate {
    std::uint64_t sequence = 0;
    mvcc::Timestamp safe_point = {};
  };
  struct RegionState {
    engine::Bounds within = {};
    // In ascending order. The first one is in effect, or will be next.
    std::vector<SafePointUpdate> updates = {};
  };
  // The key range of a region whose safe point is in effect.
  struct Range {
    engine::Bounds within = {};
    mvcc::Timestamp safe_point = {};
  };

  const engine::KvEngine& engine_;
  Mutex close_mutex_;  // A pass holds it while it reads the engine.
  bool is_closed_ GUARDED_BY(close_mutex_) = false;

  mutable Mutex mutex_;
  std::map<RegionId, RegionState> regions_ GUARDED_BY(mutex_);

  std::atomic<std::uint64_t> dropped_ = 0;
};

}  // namespace rutile::kv
