#pragma once

#include <cstdint>
#include <string_view>

#include "base/task.h"
#include "engine/kv_engine.h"
#include "store/apply/region_metadata_cache.h"
#include "store/read/time_slice.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::store {

// The data that a reader sees: an engine snapshot that holds every write acknowledged before the
// read began.
struct ReadView {
  const engine::Snapshot& snapshot;
  const Region& region;
  // The work budget for this call, or null if nothing else waits for the thread. A reader that
  // needs more calls TimeSlice::Yield() instead of replying, and is called again in the read
  // pool. All snapshots that it gets stay valid, so from the second call on it may keep iterators.
  TimeSlice* time_slice = nullptr;
  // The response of the leader's ReadAdmission to the read's admission request. It is empty if this
  // replica is the leader.
  std::string_view admission_response = {};
  // A cache that may hold the snapshot's region metadata under `metadata_version`. It is null if
  // the cache cannot be used for this snapshot.
  RegionMetadataCache* metadata_cache = nullptr;
  std::uint64_t metadata_version = 0;
};

// Returns the region's bounds for an iterator that is created in the current time slice.
inline engine::Bounds BoundsOf(const ReadView& view) {
  engine::Bounds bounds = BoundsOf(view.region);
  bounds.max_skipped = view.time_slice->max_skipped();
  bounds.is_bulk = !view.time_slice->is_first();
  return bounds;
}

// The callback that performs a read. Exactly one argument is non-null: the view, which is valid
// during the call, or the error that fails the read. A reader that has yielded may also get an
// error on a later call. If the store stops, the reader is destroyed without being called.
using Reader = UniqueFunction<void(const ReadView* view, const RegionError* error)>;

}  // namespace rutile::store
