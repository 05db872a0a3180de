#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "env/env.h"
#include "kv/raw/raw_write_tracker.h"
#include "kv/timestamp/max_timestamp_sync.h"
#include "mvcc/types.h"
#include "store/region_access.h"

namespace rutile::kv {

// Proposes commands with a fresh TSO timestamp (store::Command::timestamp).
//
// A write first registers under the term and the epoch in which this store leads its region. Then
// it gets a timestamp of its own, and is proposed in that term and epoch or not at all. One request
// to the TSO is in flight at a time, for all writes that registered before it was sent. They are
// proposed in order before the next request. So timestamps rise along each region's log, also
// across leader changes, splits and merges.
//
// Thread-safe. Destroy the object after the store and the executor have stopped.
class TimestampedWrites {
 public:
  // These limit the writes that wait for a timestamp. Others get ServerIsBusy.
  struct Options {
    std::size_t max_writes = 16'384;
    std::size_t max_bytes = std::size_t{64} << 20;
  };
  // Everything that is referenced outlives the object's tasks.
  struct Deps {
    store::RegionAccess& store;
    Executor& executor;
    // Requests `count` consecutive fresh timestamps and passes the last to `done`, like a
    // TimestampSource.
    std::function<void(std::uint32_t count, TimestampDone done)> timestamps;
    std::function<bool()> is_supported;  // Says whether the cluster version allows timestamps.
    // Brings `is_supported` up to date, because this node may have missed a raise of the version.
    std::function<void(UniqueFunction<void(Status)> done)> refresh_version = [](auto done) {
      done(Status());
    };
  };

  TimestampedWrites(const Options& options, Deps deps)
      : options_(options), deps_(std::move(deps)) {}

  // Works like Store::Write(), and fails with ServerIsBusy if placement is unavailable. If the
  // current cluster version has no timestamps, it proposes the command with neither a timestamp nor
  // `is_import`.
  void Write(const store::RequestHeader& header, store::Command command, store::WriteDone done);

  // Returns, for each region with a write in progress, a timestamp below all of those writes. A
  // write that begins after the call gets a timestamp above all that the TSO had issued before it.
  std::map<RegionId, mvcc::Timestamp> Bounds() const;

  // Rejects imports into `region` with ServerIsBusy for as long as `fence` exists. Returns false
  // if a write to the region is in progress.
  bool TryFenceImports(RegionId region, std::weak_ptr<const void> fence);

  // Returns the tracker of this store's raw writes. Write() registers imports with it.
  RawWriteTracker& raw_writes() { return raw_writes_; }

  bool is_supported() const { return deps_.is_supported(); }
  Executor& executor() const { return deps_.executor; }

 private:
  struct Pending {
    store::RequestHeader header = {};
    store::Command command = {};
    store::WriteDone done = {};
    std::size_t bytes = 0;
    std::uint64_t sequence = 0;
  };

  void WriteTimestamped(const store::RequestHeader& header, store::Command command,
                        store::WriteDone done);
  // Pins the term and the epoch in `header`. Returns false if this store does not lead the region
  // as the header describes it.
  bool PinLeadership(store::RequestHeader& header) const;
  void Register(Pending write);
  void DropExpiredFences() REQUIRES(mutex_);
  void RequestTimestamps();
  void Propose(std::vector<Pending> batch, const Result<mvcc::Timestamp>& last);
  void Unregister(RegionId region, std::uint64_t sequence);

  const Options options_;
  const Deps deps_;
  RawWriteTracker raw_writes_;

  mutable Mutex mutex_;
  // The writes in progress by region and sequence number, each with a timestamp that is below its
  // own and those of all later writes.
  std::map<RegionId, std::map<std::uint64_t, mvcc::Timestamp>> in_progress_ GUARDED_BY(mutex_);
  std::vector<Pending> queue_ GUARDED_BY(mutex_);  // The writes for the next request.
  // These count the queue and the writes of the request in flight. While there are any, a request
  // is in flight or about to be sent.
  std::size_t waiting_writes_ GUARDED_BY(mutex_) = 0;
  std::size_t waiting_bytes_ GUARDED_BY(mutex_) = 0;
  std::multimap<RegionId, std::weak_ptr<const void>> fences_ GUARDED_BY(mutex_);
  std::uint64_t last_sequence_ GUARDED_BY(mutex_) = 0;
  mvcc::Timestamp last_timestamp_ GUARDED_BY(mutex_);
};

// Calls `writes->Write()`, or proposes the command without a timestamp if `writes` is null.
void WriteWithTimestamp(store::RegionAccess& store, TimestampedWrites* writes,
                        const store::RequestHeader& header, store::Command command,
                        store::WriteDone done);

}  // namespace rutile::kv
