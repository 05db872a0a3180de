#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/ids.h"
#include "base/key_range.h"
#include "base/mutex.h"
#include "base/status.h"
#include "job/cluster.h"
#include "job/work.h"
#include "proto/rutile/consistency.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {

// Has the leaders of regions compare their replicas, and collects what they find. It walks by key,
// and trusts only the range that a leader says it has checked, so splits and merges leave no gaps.
// A region that stays unavailable is recorded as unchecked, and the others are still checked.
//
// One thread calls its methods, which block. They use worker threads.
class ReplicaComparison {
 public:
  struct Options {
    std::size_t max_records = 0;  // The most differing records that are kept, over all regions.
    bool repairs = false;         // See CheckRegionRequest.
    job::WorkOptions work = {};
  };
  struct Findings {
    // Returns the name of a store's node.
    std::string NameOf(std::uint64_t store) const;

    std::set<RegionId> checked = {};       // All their replicas have answered.
    std::set<RegionId> unreplicated = {};  // Those of them that have only one replica.
    std::uint64_t bytes = 0;
    std::map<RegionId, CheckRegionResponse> differing = {};
    // Why some replicas were not compared. Region zero stands for keys without a known region.
    std::map<RegionId, std::string> unchecked = {};
    std::map<std::uint64_t, std::string> node_names = {};  // By store id.
  };

  ReplicaComparison(job::Cluster& cluster, const Options& options)
      : cluster_(cluster), options_(options), records_left_(options.max_records) {}

  Status CheckRegion(RegionId region);
  // Checks every region that overlaps `range`, which is encoded like region boundaries.
  Status CheckRange(const KeyRange& range);
  Findings TakeFindings();

 private:
  // What the attempts to check one region have learned.
  struct Attempt {
    ListRegionsResponse::Region route = {};  // Its id is zero if the region is unknown.
    std::optional<CheckRegionResponse> response = {};
  };

  Result<ListRegionsResponse> ListRoutes(const ListRegionsRequest& request);
  Status Walk(KeyRange range, job::WorkRunner& work);
  // Checks the one region that `where` selects, with retries, and records the outcome.
  Result<Attempt> Check(const ListRegionsRequest& where);
  Status TryCheck(const ListRegionsRequest& where, Attempt* attempt);
  void Record(CheckRegionResponse response);

  job::Cluster& cluster_;
  const Options options_;
  Mutex mutex_;
  Findings findings_ GUARDED_BY(mutex_);
  std::size_t records_left_ GUARDED_BY(mutex_);
};

}  // namespace rutile::cmd
