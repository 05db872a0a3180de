#include "feed/errors.h"

#include <fmt/core.h>

#include <utility>

namespace rutile::feed {

EndReason Busy(std::string reason) {
  return store::RegionError(
      store::ServerIsBusy{.reason = std::move(reason), .backoff = Milliseconds(200)});
}

EndReason ReadFailed(RegionId region, const Status& status) {
  return Busy(
      fmt::format("the change feed cannot read region {}: {}", region.value(), status.message()));
}

EndReason RegionChanged(const store::RegionAccess& store, RegionId region) {
  const std::optional<store::LeaseState> state = store.GetLeaseState(region);
  if (!state || state->is_retired || state->region->IsUninitialized()) {
    return store::RegionError(store::RegionNotFound{region});
  }
  return store::RegionError(store::EpochNotMatch{{*state->region}});
}

std::optional<EndReason> TapFailure(kv::TapState state, const store::RegionAccess& store,
                                    RegionId region) {
  if (state == kv::TapState::kOverflowed) return Congested();
  if (state == kv::TapState::kInterrupted) return RegionChanged(store, region);
  return std::nullopt;
}

EndReason BelowSafePoint(mvcc::Timestamp position, mvcc::Timestamp safe_point) {
  return Refused{
      .reason = Refused::Reason::kBelowSafePoint,
      .message = fmt::format("the checkpoint {} is below the GC safe point {}, so changes after it "
                             "may be gone; copy the current state and start from its timestamp",
                             position.value(), safe_point.value()),
      .earliest = safe_point};
}

EndReason NoRawHistory(mvcc::Timestamp position, mvcc::Timestamp since) {
  Refused refused{.reason = Refused::Reason::kNoRawHistory, .earliest = since};
  if (since == mvcc::Timestamp()) {
    refused.message =
        "raw keys have no history, because the cluster setting raw-history is off; turn it on and "
        "start from a later timestamp";
  } else {
    refused.message = fmt::format(
        "the checkpoint {} is below {}, where the history of raw keys begins, because the cluster "
        "setting raw-history was off or keys were deleted on a full disk; copy the current state "
        "and start from its timestamp",
        position.value(), since.value());
  }
  return refused;
}

}  // namespace rutile::feed
