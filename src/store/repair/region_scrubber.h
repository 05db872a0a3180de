#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"

namespace rutile::store {

// Reads whole regions on request, so that the engine finds their damage now instead of in its next
// scrub pass. It reads one region at a time, in short steps. A failed read ends the scrub of its
// range, because no iterator gets past the damage.
//
// Not thread-safe: used on `Deps::executor`.
class RegionScrubber {
 public:
  // The references outlive the scrubber, which outlives its tasks.
  struct Deps {
    const engine::KvEngine& engine;
    Executor& executor;  // May block on the engine.
    const Clock& clock;
    std::function<void()> on_failed_read;
  };

  explicit RegionScrubber(Deps deps);

  // Returns whether the region's `ranges` have been read, and otherwise has them read. The result
  // holds until the region splits or merges, or nobody has asked for a while. A fixed lifetime
  // could be too short to read all regions of one SST.
  bool EnsureScrubbed(const Region& region, std::vector<DataRange> ranges);
  // Forgets the regions that nobody asks about any more. Call it periodically.
  void Expire();

 private:
  struct Scrub {
    std::uint64_t version = 0;
    std::vector<DataRange> unread = {};
    Instant last_asked = {};
  };

  void Step();
  // Reads the first keys of `range` and removes them from it. Returns whether any are left.
  Result<bool> ReadSome(DataRange& range) const;

  const Deps deps_;
  std::map<RegionId, Scrub> scrubs_;
  std::deque<RegionId> queue_;  // While it is not empty, a step is scheduled.
};

}  // namespace rutile::store
