#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/diagnostics/metrics.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/task.h"
#include "store/lifecycle/replica_registry.h"
#include "store/load_samples.h"
#include "store/read/long_reads.h"
#include "store/read/read_admission.h"
#include "store/read/read_delegate.h"
#include "store/read/read_scheduler.h"
#include "store/read/read_view.h"
#include "store/region/region_error.h"
#include "store/request_header.h"
#include "store/store_deps.h"

namespace rutile::store {

// Serves a store's reads from engine snapshots.
//
// While the leader's lease holds, a read runs on the caller's thread and never involves the
// replica's executor; ReadDelegate explains why that is linearizable. Otherwise the replica obtains
// a read index, and the read runs in the read pool once that index is applied. A read that misses
// the caches or needs more than one time slice continues in LongReads, on the same snapshot.
//
// Thread-safe.
class LocalReader {
 public:
  // The references outlive all calls and all tasks of the executors.
  struct Deps {
    const StoreOptions& options;
    const StoreDeps& store;
    ReplicaRegistry& registry;
    LoadSamples& samples;
    Histogram& read_time;
    admission::BackgroundPacer& pacer;
  };

  explicit LocalReader(const Deps& deps);

  // These implement the Store methods with the same names.
  void Read(const RequestHeader& header, Reader reader, std::string admission_request);
  bool ReadApplied(const RequestHeader& header, Reader& reader);
  void CatchUp(RegionId region, UniqueFunction<void(std::optional<RegionError>)> done);

  void SetAdmission(std::weak_ptr<ReadAdmission> admission);
  // Returns the ReadAdmission's response to a follower read's admission request, or an empty string
  // if there is no ReadAdmission.
  std::string Admit(RegionId region, std::string_view request);

  const LongReads& long_reads() const { return scheduler_.scans(); }

 private:
  struct ConfirmedRead;

  // Returns the error for a request that does not match the replica's state, regardless of which
  // peer leads.
  std::optional<RegionError> CheckHeader(const RequestHeader& header,
                                         const LeaseState& state) const;
  // `ready` was read before the engine snapshot was taken, and `state` after it.
  bool LeaseHolds(const LeaseState& state, Term ready, Instant now) const;
  void RequestReadIndex(Replica& replica, const RequestHeader& header, Reader reader,
                        std::string admission_request);
  void ServeConfirmed(ConfirmedRead read, Reader reader);
  // Runs the reader's first time slice, and queues it if it needs more. `metadata_version` is the
  // version of the replica's RegionMetadataCache before the engine snapshot was taken.
  void Serve(Replica& replica, const RequestHeader& header, std::uint64_t metadata_version,
             LongReads::Read read);

  const Deps deps_;
  ReadScheduler scheduler_;
  Mutex mutex_;
  std::weak_ptr<ReadAdmission> admission_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
