#pragma once

#include <memory>
#include <set>

#include "base/ids.h"
#include "schedule/region/region_splitter.h"

namespace rutile::placement {
struct PolicyMap;
}

namespace rutile::schedule {

// Splits the regions that this store leads at the boundaries of placement rules and table
// attributes. It looks at them when the rules have changed, and at intervals for new leaders.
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
  void OnTimer();
  void Split(const store::Region& region);

  const Deps deps_;
  std::shared_ptr<const placement::PolicyMap> rules_;
  int ticks_until_check_ = 0;
  std::set<RegionId> splitting_;
};

}  // namespace rutile::schedule
