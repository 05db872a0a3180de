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

// Holds what stores write and show against the invariants of docs/design/merge.md. Each function
// returns what is wrong, if anything is.
class MergeJudge {
 public:
  using Verdict = std::optional<std::string>;

  // Of every write to an engine. `read_up_to`: the highest timestamp that the store has read at.
  Verdict OnWrite(StoreId store, const engine::WriteBatch& batch, mvcc::Timestamp read_up_to);
  // The store's engine has this descriptor now.
  Verdict OnHeld(StoreId store, const store::Region& region) const;
  // A leader of `region` is ready to choose commit timestamps, each above `max_ts`.
  Verdict OnChoosing(const store::Region& region, mvcc::Timestamp max_ts) const;

  std::size_t merges() const { return merges_; }

 private:
  // Of a region that was frozen, once or more often.
  struct Source {
    std::map<std::uint64_t, std::set<StoreId>> frozen_on = {};  // By conf_version.
    std::uint64_t serves_in = 0;  // The latest conf_version in which it was not frozen.
    mvcc::Timestamp read_up_to = {};
    std::optional<store::Region> absorbed = {};  // As it was then.
  };

  Verdict OnDescriptor(StoreId store, const store::Region& region, mvcc::Timestamp read_up_to);
  Verdict OnBurial(store::Region source, bool with_target);

  std::map<RegionId, Source> sources_;
  std::size_t merges_ = 0;
};

}  // namespace rutile::sim
