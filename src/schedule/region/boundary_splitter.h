#pragma once

#include <memory>
#include <set>

#include "base/ids.h"
#include "placement/keyspace/keyspace_bounds.h"
#include "schedule/region/region_splitter.h"

namespace rutile::placement {
struct PolicyMap;
}

namespace rutile::schedule {

// Splits the regions that this store leads at the boundaries of placement rules, table attributes
// and keyspaces. It looks at them when those have changed, and at intervals for new leaders.
//
// Start() is thread-safe. Everything else runs on the executor.
class BoundarySplitter {
 public:
  // These must outlive the object and the tasks that it posts.
  struct Deps {
    store::Store& store;
    const placement::Placement& placement;
    RegionSplitter& splitter;
    Executor& executor;
  };

  explicit BoundarySplitter(const Deps& deps) : deps_(deps) {}
  void Start();

 private:
  static constexpr int kShortTicks = 200;

  void OnTimer();
  void Split(const store::Region& region);

  const Deps deps_;
  std::shared_ptr<const placement::PolicyMap> rules_;
  placement::KeyspaceBounds keyspaces_;
  // The first ticks are short with keyspaces, so that a new cluster is split before clients scan
  // it.
  int short_ticks_ = deps_.splitter.splits_keyspaces() ? kShortTicks : 0;
  int ticks_until_check_ = 0;
  std::set<RegionId> splitting_;
};

}  // namespace rutile::schedule
