#include "feed/watched_regions.h"

#include "codec/memcomparable.h"
#include "feed/errors.h"

namespace rutile::feed {

std::optional<EndReason> WatchedRegions::Validate(const Request& request) const {
  const Feeds::Deps& deps = context_.deps;
  if (!deps.is_supported()) {
    return Busy("change feeds need a newer cluster version; finish upgrading all nodes");
  }
  if (request.mode == Mode::kRawLive) return std::nullopt;
  if (request.mode == Mode::kRawHistory && !deps.keeps_raw_history()) {
    return NoRawHistory(request.checkpoint, {});
  }
  const mvcc::Timestamp safe_point = deps.safe_point();
  if (request.checkpoint < safe_point) return BelowSafePoint(request.checkpoint, safe_point);
  return std::nullopt;
}

void WatchedRegions::Attach(const std::shared_ptr<Registration>& registration) {
  const Feeds::Deps& deps = context_.deps;
  const Request& request = registration->request();
  const RegionId id = request.id.region;
  if (std::optional<EndReason> reason = Validate(request)) {
    return registration->End(*std::move(reason));
  }
  const std::optional<store::LeaseState> state = deps.store.GetLeaseState(id);
  if (!state || state->region->IsUninitialized() ||
      state->region->epoch.version != request.version) {
    return registration->End(RegionChanged(deps.store, id));
  }
  if (request.mode == Mode::kRawLive) {
    auto feed = std::make_unique<LiveFeed>(context_, registration);
    const std::uint64_t tap = feed->tap();
    live_.emplace(tap, std::move(feed));
    starting_.insert(tap);
    return;
  }
  auto feed = regions_.find(id);
  if (feed != regions_.end() && feed->second.version() != request.version) {
    feed->second.EndAll(RegionChanged(deps.store, id));
    regions_.erase(std::exchange(feed, regions_.end()));
  }
  if (feed == regions_.end()) {
    const std::optional<kv::ChangeTaps::Position> start = deps.taps.WatchRegion(id);
    if (!start || start->version != request.version) {
      deps.taps.UnwatchRegion(id);
      return registration->End(RegionChanged(deps.store, id));
    }
    feed = regions_.try_emplace(id, context_, *state->region, *start).first;
  }
  feed->second.Add(registration);
  unfinished_regions_.insert(id);
}

std::vector<RegionId> WatchedRegions::TakeChanged() {
  const kv::ChangeTaps::Changed changed = context_.deps.taps.TakeChanged();
  starting_.insert(changed.ranges.begin(), changed.ranges.end());
  for (const std::uint64_t tap : std::exchange(starting_, {})) {
    const auto feed = live_.find(tap);
    if (feed == live_.end()) continue;
    if (feed->second->Advance()) starting_.insert(tap);
    if (feed->second->has_ended()) live_.erase(feed);
    after_advance_();
  }
  std::set<RegionId> regions = std::exchange(unfinished_regions_, {});
  regions.insert(changed.regions.begin(), changed.regions.end());
  return {regions.begin(), regions.end()};
}

std::vector<RegionId> WatchedRegions::ListAll() const {
  std::vector<RegionId> ids;
  ids.reserve(regions_.size());
  for (const auto& [id, feed] : regions_) ids.push_back(id);
  return ids;
}

std::vector<KeyRange> WatchedRegions::ListLockedRanges() const {
  std::vector<KeyRange> ranges;
  for (const auto& [id, feed] : regions_) {
    const auto state = feed.IsHeldByLock() ? context_.deps.store.GetLeaseState(id) : std::nullopt;
    if (!state) continue;
    ranges.push_back({.lower = codec::MemcomparableLowerBound(state->region->start_key),
                      .upper = codec::MemcomparableLowerBound(state->region->end_key)});
  }
  return ranges;
}

void WatchedRegions::OnConfirmed(const std::vector<Confirmation>& confirmations) {
  for (const Confirmation& confirmation : confirmations) {
    const auto feed = regions_.find(confirmation.region);
    if (feed != regions_.end()) feed->second.OnConfirmed(confirmation);
  }
}

void WatchedRegions::Advance(const std::vector<RegionId>& regions) {
  const Instant now = context_.Now();
  for (const RegionId id : regions) {
    const auto feed = regions_.find(id);
    if (feed == regions_.end()) continue;
    if (feed->second.Advance(now)) unfinished_regions_.insert(id);
    if (feed->second.is_unused()) regions_.erase(feed);
    after_advance_();
  }
}

void WatchedRegions::CheckLiveFeeds() {
  const Instant now = context_.Now();
  for (const auto& [tap, feed] : live_) {
    if (!feed->has_ended()) feed->CheckReplicas(now);
  }
  std::erase_if(live_, [](const auto& entry) { return entry.second->has_ended(); });
}

}  // namespace rutile::feed
