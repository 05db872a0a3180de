#pragma once

#include <map>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::kv {

// Tracks the regions for which this store downloads backup files, or has just done so.
//
// Their automatic splits are postponed. After a split, BR must download the files again for every
// child, and it gives up after a few attempts.
//
// Thread-safe.
class RestoringRegions {
 public:
  // How long a region counts as restoring after its last download. The other replicas finish their
  // downloads in this time, and then the files are ingested.
  static constexpr Duration kGracePeriod = Seconds(20);

  // `clock` outlives the object.
  explicit RestoringRegions(const Clock& clock) : clock_(clock) {}

  // Each BeginDownload() needs one EndDownload().
  void BeginDownload(RegionId region);
  void EndDownload(RegionId region);
  bool Contains(RegionId region) const;

 private:
  struct State {
    int downloads = 0;
    Instant until = {};

    bool IsRestoring(Instant now) const { return downloads > 0 || now < until; }
  };

  const Clock& clock_;
  mutable Mutex mutex_;
  std::map<RegionId, State> regions_ GUARDED_BY(mutex_);
  Instant next_sweep_ GUARDED_BY(mutex_) = {};
};

}  // namespace rutile::kv
