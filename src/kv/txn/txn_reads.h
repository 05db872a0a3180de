#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "base/task.h"
#include "kv/timestamp/max_ts_limit.h"
#include "kv/timestamp/resolved_timestamps.h"
#include "kv/timestamp/timestamp_verifier.h"
#include "kv/txn/txn_read_admission.h"
#include "kv/txn/txn_types.h"
#include "kv/txn/txn_validator.h"
#include "mvcc/inspect.h"
#include "mvcc/lock_scan.h"
#include "mvcc/reader.h"
#include "store/region_access.h"
#include "txn/concurrency_manager.h"
#include "txn/memory_locks.h"
#include "txn/status_cache.h"

namespace rutile::kv {

// Returns a loader for gets at `view`. The engine's work is added to `trace`, which may be null.
store::TimeSlice::Preload::Loader ValueLoader(const mvcc::View& view,
                                              std::shared_ptr<RequestTrace> trace);

// Serves the transactional reads of one store.
//
// A read at a timestamp first raises max_ts and collects the in-memory locks that block it, and
// only then takes its snapshot; ConcurrencyManager explains why this order matters. The read fails
// if its timestamp is below the region's GC safe point. A long read continues over several time
// slices on the same snapshot.
//
// Get, BatchGet, Scan and Walk also run on followers if the header allows it. A follower read sends
// its timestamp and key range with its read index request, and the leader replies with its
// in-memory locks (see TxnReadAdmission). A stale read at or below the resolved timestamp does not
// contact the leader (see ResolvedTimestamps). All other reads run only on the leader.
//
// Thread-safe. `done` runs exactly once, possibly before the call returns.
class TxnReads {
 public:
  // All of these outlive the object.
  struct Deps {
    store::RegionAccess& store;
    const TxnValidator& validator;
    txn::ConcurrencyManager& concurrency;
    MaxTsLimit& ts_limit;
    const txn::MemoryLocks& pessimistic_locks;
  };
  // Reads for one time slice and returns whether it has finished. It must treat `locks`, the
  // in-memory locks in its range, like locks in the snapshot.
  using Walker = UniqueFunction<Result<bool>(const store::ReadView& data, const mvcc::View& view,
                                             const mvcc::LockMap& locks)>;

  // Registers with the store to answer the read index requests of followers.
  TxnReads(const Deps& deps, const mvcc::InspectLimits& inspect_limits);

  const Clock& clock() const { return store_.clock(); }
  const store::RegionAccess& regions() const { return store_; }

  // --- Snapshot reads.

  void Get(const store::RequestHeader& header, std::string key, mvcc::View view,
           TxnDone<mvcc::ReadResult> done);
  // Returns the keys that exist or are locked, in request order.
  void BatchGet(const store::RequestHeader& header, std::vector<std::string> keys, mvcc::View view,
                TxnDone<TxnItems> done);
  // Stops at the region's boundary. A range whose boundaries are in the wrong order is empty.
  // With View::must_be_latest, it may also stop after any item that is not a pair.
  void Scan(const store::RequestHeader& header, TxnScan scan, mvcc::View view,
            TxnDone<TxnItems> done);
  // Reads NoKeys() or a range that starts in the region, with an iterator that the caller supplies,
  // as the coprocessor does. It calls `walker` once per time slice until it returns true.
  void Walk(const store::RequestHeader& header, const KeyRange& range, mvcc::View view,
            Walker walker, TxnDone<Walked> done);
  // Returns an empty range that Walk() accepts in every region.
  static KeyRange NoKeys() { return {.lower = {'\0'}, .upper = {'\0'}}; }
  // Returns the first region on this store that ends after the user key `key`; see
  // Store::SeekRegion().
  std::optional<store::LeaseState> SeekRegion(std::string_view key) const;

  // --- Reads on the leader.

  // Returns the locks in a range, including those in memory. An empty lower bound means the start
  // of the region, and a limit of zero means no limit. It counts as a read at `scan.latest`: a
  // transaction whose locks it does not return commits above that timestamp.
  void ScanLocks(const store::RequestHeader& header, mvcc::LockScan scan,
                 TxnDone<std::vector<mvcc::KeyIsLocked>> done);
  // Returns what the pipelined transaction `start` has flushed to `keys`, in key order. It
  // ignores committed data and the locks of other transactions.
  void GetFlushed(const store::RequestHeader& header, std::vector<std::string> keys,
                  mvcc::Timestamp start, TxnDone<std::vector<FlushedKey>> done);
  // Returns the MVCC records of a key, up to the inspect limits, for debugging. It has no timestamp
  // and no lock blocks it. It may take a fraction of a second, so it skips its first time slice,
  // which runs on the caller's thread.
  void Inspect(const store::RequestHeader& header, std::string key, TxnDone<mvcc::KeyRecords> done);
  // Like Inspect(), for the first key in the region that has a record of the transaction `start`.
  void InspectFirst(const store::RequestHeader& header, mvcc::Timestamp start,
                    TxnDone<std::optional<InspectedKey>> done);
  // Checks that this store leads the region and that the region contains `range`, which is encoded
  // like region boundaries. It is the dry run of a range deletion.
  void CheckRemovable(const store::RequestHeader& header, KeyRange range,
                      TxnDone<RangeRemoved> done);

  // --- Resolved timestamps.

  // Returns the lowest resolved timestamp of this store's replicas that overlap [start, end), or
  // zero if there is no such replica or one has none yet. An empty `end` is unbounded. It also
  // starts advancing these timestamps, so a later call returns a higher one.
  mvcc::Timestamp MinResolvedTs(std::string_view start, std::string_view end);
  // Returns the status cache of pipelined transactions, which keeps their long-lived locks from
  // holding back the resolved timestamp.
  txn::StatusCache& statuses() { return resolved_.statuses(); }

 private:
  // Runs `read(data, view, locks)` on a snapshot that has every commit visible to `view`, and
  // passes its reply to `done`. A `read` that returns nullopt, or is interrupted, runs again in the
  // next time slice. `locks` are this store's in-memory locks. A follower adds those of the
  // leader's reply to `context`.
  template <class T, class F>
  void Read(const store::RequestHeader& header, mvcc::View view, std::string context,
            txn::ConcurrencyManager::Locks locks, TxnDone<T> done, F read);
  // Like Read(), but it runs `read(data)`, only on the leader and without in-memory locks.
  template <class T, class F>
  void ReadAtLeader(const store::RequestHeader& header, mvcc::Timestamp at, TxnDone<T> done,
                    F read);
  // Fails an invalid read with `reason`, unless there is a region error, which takes precedence.
  template <class T>
  void Reject(const store::RequestHeader& header, Status reason, TxnDone<T> done);

  store::RegionAccess& store_;
  const TxnValidator& validator_;
  txn::ConcurrencyManager& concurrency_;
  const txn::MemoryLocks& pessimistic_locks_;
  const mvcc::InspectLimits inspect_limits_;
  TimestampVerifier verifier_;
  ResolvedTimestamps resolved_;
  const std::shared_ptr<TxnReadAdmission> admission_;  // The store holds a weak pointer to it.
};

}  // namespace rutile::kv
