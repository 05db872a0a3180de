#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "feed/context.h"
#include "feed/registration.h"
#include "kv/changes/change_tap.h"

namespace rutile::feed {

// Serves one registration in Mode::kRawLive. It follows a key range rather than a region, and gets
// the changes from whichever replicas of this store apply them, in the order of their logs.
class LiveFeed {
 public:
  LiveFeed(Context& context, std::shared_ptr<Registration> registration);
  ~LiveFeed() { context_.deps.taps.UnwatchRange(tap_); }
  LiveFeed(const LiveFeed&) = delete;
  LiveFeed& operator=(const LiveFeed&) = delete;

  // Returns the id of its queue in the taps.
  std::uint64_t tap() const { return tap_; }
  bool has_ended() const { return registration_->has_ended(); }

  // Passes on the changes so far. Returns whether it has yet to start.
  bool Advance();
  // Ends the registration if this store has not been getting the range's changes for a while.
  void CheckReplicas(Instant now);

 private:
  enum class CatchUp : std::uint8_t { kRunning, kDone, kFailed };

  RegionId region() const { return registration_->request().id.region; }
  Status Start();
  Status Offer(const kv::TappedRawCommand& command);

  Context& context_;
  const std::shared_ptr<Registration> registration_;
  const std::uint64_t tap_;
  // The tap has the region's commands after this position, and the snapshot those up to `scanned_`.
  const std::optional<kv::ChangeTaps::Position> start_;
  Index scanned_;
  const std::shared_ptr<std::atomic<CatchUp>> catch_up_;
  // When the whole range last had replicas here, and when all of those last had a leader.
  Instant covered_at_;
  Instant led_at_;
};

}  // namespace rutile::feed
