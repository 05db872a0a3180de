#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "feed/context.h"
#include "feed/leader_check.h"
#include "feed/live_feed.h"
#include "feed/region_feed.h"

namespace rutile::feed {

// The sources of a store's changes: a RegionFeed for each watched region, and the LiveFeeds. It
// checks new registrations, attaches them to a source, and knows which sources have work to do.
class WatchedRegions {
 public:
  // `after_advance` runs whenever a source may have queued events, and may end registrations.
  WatchedRegions(Context& context, std::function<void()> after_advance)
      : context_(context), after_advance_(std::move(after_advance)) {}

  // Attaches the registration, or ends it.
  void Attach(const std::shared_ptr<Registration>& registration);

  // Advances the live feeds that have changed, and returns the regions that have, in order.
  std::vector<RegionId> TakeChanged();
  std::vector<RegionId> ListAll() const;
  std::vector<KeyRange> ListLockedRanges() const;  // See Statistics::locked_ranges.
  void OnConfirmed(const std::vector<Confirmation>& confirmations);
  // Advances those of `regions` that are watched.
  void Advance(const std::vector<RegionId>& regions);
  // Ends the live feeds that this store can no longer serve, and drops those that have ended.
  void CheckLiveFeeds();

  // Returns whether TakeChanged() has work that the taps do not announce.
  bool has_unfinished() const { return !unfinished_regions_.empty() || !starting_.empty(); }
  std::size_t size() const { return regions_.size() + live_.size(); }

 private:
  // Returns why the request cannot be served at all.
  std::optional<EndReason> Validate(const Request& request) const;

  Context& context_;
  const std::function<void()> after_advance_;
  std::map<RegionId, RegionFeed> regions_;
  std::map<std::uint64_t, std::unique_ptr<LiveFeed>> live_;  // The key is LiveFeed::tap().
  std::set<RegionId> unfinished_regions_;
  std::set<std::uint64_t> starting_;  // The live feeds that have yet to start.
};

}  // namespace rutile::feed
