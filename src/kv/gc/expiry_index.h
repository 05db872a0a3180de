#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/ids.h"
#include "base/mutex.h"

namespace rutile::kv {

// Estimates how many bytes of raw values expire when. Times are in Unix seconds.
class ExpiringBytes {
 public:
  // Rounds `expires_at` up by at most an eighth of the time that is left, to keep few buckets.
  void Add(std::uint64_t expires_at, std::uint64_t now, std::uint64_t bytes);
  void Add(const ExpiringBytes& other);
  void DropUntil(std::uint64_t time);

  bool empty() const { return buckets_.empty(); }
  // Returns when enough will have expired to pay for scanning a region of `region_bytes`.
  // REQUIRES: !empty().
  std::uint64_t DueTime(std::uint64_t region_bytes) const;

 private:
  void AddToBucket(std::uint64_t time, std::uint64_t bytes);

  std::map<std::uint64_t, std::uint64_t> buckets_;
};

// Knows which of a store's regions should be scanned for expired raw keys, and when, so that a
// region without such keys costs nothing. Apply reports the values that it writes. A region whose
// data has arrived in another way, or before the process started, is surveyed by one scan, once its
// RegionMetadata::expiry_due has come.
//
// The index exists only in memory. It may overestimate, which causes an early scan.
//
// Thread-safe.
class ExpiryIndex {
 public:
  struct Scan {
    RegionId region = {};
    bool is_survey = false;       // The region's contents are unknown.
    bool expects_expiry = false;  // The region is known to have values that expire.
    std::uint64_t generation = 0;
  };
  struct Findings {
    std::uint64_t cutoff = 0;  // All values that had expired at this time have been removed.
    std::uint64_t remaining_bytes = 0;
    ExpiringBytes expiring = {};  // These are the remaining values.
  };

  // The region's state machine calls these four.
  void Add(RegionId region, const ExpiringBytes& written);
  void OnBulkChange(RegionId region);
  void OnSplit(RegionId parent, RegionId child);
  void OnMerge(RegionId target, RegionId source);

  // Forgets a region that has no replica on this store.
  void Remove(RegionId region);
  // Makes the region eligible for TakeDue() again, but not before `time`.
  void Schedule(RegionId region, std::uint64_t time = 0);
  // Returns a region that is due at `now`, or else one to survey. It is not returned again before
  // another call that names it.
  std::optional<Scan> TakeDue(std::uint64_t now);
  void OnScanned(const Scan& scan, const Findings& findings);
  // Returns the value for RegionMetadata::expiry_due.
  std::uint64_t DueTime(RegionId region);

 private:
  struct Entry {
    bool is_surveyed = false;
    std::uint64_t generation = 0;  // It changes when a scan in progress may have missed data.
    std::uint64_t scanned_bytes = 0;
    std::uint64_t not_before = 0;
    std::uint64_t due = 0;  // Its time in `due_`, if it is there.
    ExpiringBytes expiring = {};
  };

  void Unschedule(RegionId region, const Entry& entry) REQUIRES(mutex_);
  void Reschedule(RegionId region, Entry& entry) REQUIRES(mutex_);

  Mutex mutex_;
  std::map<RegionId, Entry> regions_ GUARDED_BY(mutex_);
  std::set<std::pair<std::uint64_t, RegionId>> due_ GUARDED_BY(mutex_);
  std::set<RegionId> unsurveyed_ GUARDED_BY(mutex_);
  std::uint64_t last_generation_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::kv
