#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/live.h"
#include "base/time.h"
#include "codec/api_version.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "kv/txn/txn_scheduler.h"
#include "placement/keyspace/keyspace_bounds.h"
#include "placement/placement.h"
#include "schedule/region/oversized_regions.h"
#include "store/admin/split.h"
#include "store/region_access.h"

namespace rutile::store {
class Store;
}

namespace rutile::schedule {

// Splits the regions that this store leads: on request, by load, or when a periodic size check
// finds one too large. That check also reports the regions' sizes to placement, and warns about
// regions that should split and cannot.
//
// Before it proposes a split, it replicates the region's in-memory pessimistic locks, so that each
// child region finds its own, and allocates the new ids.
//
// Thread-safe.
class RegionSplitter {
 public:
  struct Options {
    // The target region size. A region that reaches 1.5 times this size is split into children of
    // about this size. Zero disables automatic splits.
    Live<std::uint64_t> region_bytes = std::uint64_t{256} << 20;
    // With API V2, regions are split at the bounds of keyspaces. See placement::KeyspaceBounds.
    Live<bool> splits_keyspaces = true;
    Duration check_interval = Seconds(10);
    double hot_cpus = 0.5;  // See HotRanges.
  };
  struct Deps {
    store::Store& store;
    const engine::KvEngine& engine;
    kv::TxnScheduler& scheduler;
    placement::Placement& placement;
    Executor& executor;
    const Clock& clock;
    ProblemRegistry& problems;
    codec::ApiVersion api = codec::ApiVersion::kV1;
    // Returns whether a backup is being restored into the region, which then splits only on
    // request. It may be null.
    std::function<bool(RegionId)> is_restoring = {};
  };
  // The references in `deps` must outlive the object and the tasks that it posts.
  RegionSplitter(const Options& options, Deps deps) : options_(options), deps_(std::move(deps)) {}

  void Start();

  // Splits a region at `keys`, which are encoded like region boundaries. If the region cannot be
  // split right now, it retries for several seconds. `reason` is for the event log.
  void Split(const store::RequestHeader& header, std::vector<std::string> keys,
             store::SplitDone done, std::string reason = "requested");
  // Splits a region at its approximate middle key. Fails with kFailedPrecondition if there is none.
  void SplitInHalf(const store::RequestHeader& header, store::SplitDone done);
  // Like Split(), but fails with kFailedPrecondition if `key` lies among the versions of one key.
  void SplitIfAligned(const store::RequestHeader& header, std::string key, store::SplitDone done);
  // Splits a hot region at or just after `key`, if it is led here and has another peer that could
  // lead a child. It does not block.
  void SplitNear(RegionId region, const std::string& key);

  const Options& options() const { return options_; }
  void SetLiveOptions(const Options& options) {
    options_.region_bytes = options.region_bytes;
    options_.splits_keyspaces = options.splits_keyspaces;
  }
  bool splits_keyspaces() const {
    return deps_.api == codec::ApiVersion::kV2 && options_.splits_keyspaces;
  }
  // Returns the bounds of keyspaces at which regions must stay split.
  placement::KeyspaceBounds keyspace_bounds() const;

 private:
  // The state of one Split() call, shared by its attempts.
  struct SplitTask {
    store::RequestHeader header = {};
    std::vector<std::string> keys = {};
    store::SplitDone done = {};
    std::string reason = {};
    Instant deadline = {};
    std::uint64_t first_id = 0;  // The allocated ids are [first_id, first_id + ids).
    std::uint64_t ids = 0;
  };
  using SplitTaskPtr = std::shared_ptr<SplitTask>;

  struct MeasuredSize {
    RegionId region = {};
    Index applied = {};  // The applied index at the time of the measurement.
    std::uint32_t kib = 0;
  };

  // One pass over the regions that are led here.
  struct SizeCheck {
    std::vector<store::LeaseState> leaders = {};
    std::vector<MeasuredSize> sizes = {};  // These belong to the first of `leaders`.
    std::map<RegionId, std::uint32_t> reported = {};
  };

  bool IsRestoring(RegionId region) const {
    return deps_.is_restoring && deps_.is_restoring(region);
  }
  // Checks whether the engine has transactional keys, and from then on reports that to all nodes.
  void FindTransactionalKeys();
  // Returns whether a split at `keys` must wait for cluster_version::kRoundedBoundaries. Only the
  // second reads the engine, and gives the exact answer.
  bool MayBreakClients(const std::vector<std::string>& keys) const;
  bool WouldBreakClients(const std::vector<std::string>& keys) const;
  void CheckSizes();
  // Measures regions for a short time, and then lets the executor's other tasks run.
  void ContinueCheck(SizeCheck check);
  void SplitInHalfNow(const store::RequestHeader& header, store::SplitDone done);
  void SplitNearNow(RegionId region, const std::string& key);
  // Starts a split if the region is too large. Returns its size in KiB.
  std::uint32_t MeasureAndSplit(const store::Region& region);
  void SplitBySize(const store::Region& region, std::uint64_t bytes);
  void ReportOversized();
  void Attempt(SplitTaskPtr task);
  void AllocateIds(SplitTaskPtr task, std::uint64_t count);
  // Submits the split to the store, and retries after a transient error.
  void Submit(const SplitTaskPtr& task);

  Options options_;
  const Deps deps_;
  // The sizes of the regions that are led here, sorted by id. It and the fields below are used
  // only on the executor.
  std::vector<MeasuredSize> sizes_;
  std::uint64_t check_count_ = 0;
  OversizedRegions oversized_;
  std::size_t reported_problems_ = 0;
};

}  // namespace rutile::schedule
