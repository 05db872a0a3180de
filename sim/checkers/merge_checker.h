#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "engine/kv_engine.h"
#include "mvcc/types.h"
#include "store/region/region.h"

namespace rutile::sim {

// Checks what stores write and expose against the invariants in docs/internals/merge.md. It follows
// the region descriptors and tombstones in every engine write. Each method returns the violation
// that it finds, prefixed with the number of the invariant. Not thread-safe.
class MergeChecker {
 public:
  using Violation = std::optional<std::string>;

  // Checks a write to the engine of `store`. `max_read_ts` is the highest timestamp that the store
  // has served a read at.
  Violation OnWrite(StoreId store, const engine::WriteBatch& batch, mvcc::Timestamp max_read_ts);
  // Checks a descriptor that the engine of `store` currently holds.
  Violation OnStoredRegion(StoreId store, const store::Region& region) const;
  // Checks a leader of `region` that is ready to choose commit timestamps above `max_ts`.
  Violation OnMaxTsSynced(const store::Region& region, mvcc::Timestamp max_ts) const;

  std::size_t merges() const { return merges_; }

 private:
  // The history of a region as a merge source. It may have prepared a merge more than once.
  struct Source {
    // The stores that have applied the prepare, by conf_version.
    std::map<std::uint64_t, std::set<StoreId>> prepared_on = {};
    // The latest conf_version in which the region had no pending merge.
    std::uint64_t serving_conf_version = 0;
    // The highest timestamp that any store had read at when it applied a prepare.
    mvcc::Timestamp max_read_ts = {};
    // The descriptor at the time when the merge committed.
    std::optional<store::Region> merged = {};
  };

  Violation OnDescriptor(StoreId store, const store::Region& region, mvcc::Timestamp max_read_ts);
  // `with_target` is true if the same batch writes the descriptor of the merged target.
  Violation OnSourceTombstone(store::Region source, bool with_target);

  std::map<RegionId, Source> sources_;
  std::size_t merges_ = 0;
};

}  // namespace rutile::sim
