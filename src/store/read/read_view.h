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

// What a reader sees: the engine at a moment at which it holds every write acknowledged before the
// read was asked for.
struct ReadView {
  const engine::Snapshot& snapshot;
  const Region& region;
  // What may be used up in this call; null where nobody waits for the thread. Who needs more says
  // ReadTurn::GoOn() instead of answering, and is called again on the executor for reads, with the
  // same data. The snapshot stays where it is, so that iterators may be kept.
  ReadTurn* turn = nullptr;
  // Of the leader's store to the reader's question, unless this one leads: then it is empty.
  std::string_view answer = {};
  // Who may know the region's marks as the snapshot has them, by version; null: nobody.
  MarksCache* marks = nullptr;
  std::uint64_t marks_version = 0;
};

// Of the region, for an iterator that is made in this turn.
inline engine::Bounds BoundsOf(const ReadView& view) {
  engine::Bounds bounds = BoundsOf(view.region);
  bounds.max_skipped = view.turn->max_skipped();
  bounds.is_bulk = !view.turn->is_first();
  return bounds;
}

// Exactly one of the two is given: a view, valid during the call, or why there is none; to one that
// goes on, why there is no more. Destroyed without an answer when the store stops.
using Reader = UniqueFunction<void(const ReadView* view, const RegionError* error)>;

}  // namespace rutile::store
