#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/live.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "kv/txn/txn_scheduler.h"
#include "placement/placement.h"
#include "store/admin/split.h"
#include "store/store.h"

namespace rutile::schedule {

// Has regions split that are led from this store: on request, and by itself where one has grown too
// large. Sees to what a region needs for it: that the locks of its transactions stand in its log,
// where each part finds its own, and new ids.
//
// Safe from any thread.
class RegionSplitter {
 public:
  struct Options {
    // What grows to half as much again is cut into parts of about this size; zero: it is not.
    Live<std::uint64_t> region_bytes = std::uint64_t{256} << 20;
    Duration look_every = Seconds(10);
    double hot_from = 0.5;  // See HotRanges.
  };
  struct Parts {
    store::Store& store;
    const engine::KvEngine& engine;
    kv::TxnScheduler& scheduler;
    placement::Placement& placement;
    Executor& executor;
    const Clock& clock;
  };
  // All outlive it and what it has begun.
  RegionSplitter(const Options& options, Parts parts) : options_(options), parts_(parts) {}

  void Start();

  // `keys` as borders have them. Where the region cannot be split just now, it is tried for some
  // seconds.
  void Split(const store::RequestHeader& header, std::vector<std::string> keys,
             store::SplitDone done);
  // At the key that has about as much before it as behind. kFailedPrecondition where there is none.
  void SplitInHalf(const store::RequestHeader& header, store::SplitDone done);
  // For its load: at or right behind `key`, if it is led here and others could lead a part.
  // Does not block.
  void SplitNear(RegionId region, const std::string& key);

  const Options& options() const { return options_; }
  void SetRegionBytes(std::uint64_t bytes) { options_.region_bytes = bytes; }

 private:
  struct Errand {
    store::RequestHeader header = {};
    std::vector<std::string> keys = {};
    store::SplitDone done = {};
    Instant until = {};
    std::uint64_t first_id = 0;
    std::uint64_t ids = 0;
  };
  using ErrandPtr = std::shared_ptr<Errand>;

  struct Size {
    RegionId region = {};
    Index applied = {};  // When it was measured.
    std::uint32_t kib = 0;
  };

  void Look();
  void SplitNearNow(RegionId region, const std::string& key);
  std::uint32_t MeasureAndSplit(const store::Region& region);  // Returns KiB.
  void Try(ErrandPtr errand);
  void GetIds(ErrandPtr errand, std::uint64_t count);
  void Ask(const ErrandPtr& errand);

  Options options_;
  const Parts parts_;
  std::vector<Size> sizes_;  // Of what is led here, by id. Only on the executor, as the next.
  std::uint64_t looks_ = 0;
};

}  // namespace rutile::schedule
