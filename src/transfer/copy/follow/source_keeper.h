#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>
#include <thread>

#include "base/status.h"
#include "base/time.h"
#include "env/env.h"
#include "env/posix/posix_clock.h"
#include "job/cluster.h"

namespace rutile::copy {

// Keeps the GC barrier of a copy that follows, and tells the source's time.
//
// It renews the barrier on a thread of its own, so that the barrier also lasts while the copy waits
// for the destination. The barrier outlives the process by its TTL. As a Clock, it has the local
// monotonic time and the wall time of the source's TSO.
//
// Hold() and Release() must be called from one thread. The other methods are thread-safe.
class SourceKeeper final : public Clock {
 public:
  // `on_warning` runs on the keeper's thread.
  SourceKeeper(backup::Cluster& source, std::string service, Duration ttl,
               std::function<void(const std::string&)> on_warning);

  Instant Now() const override { return clock_.Now(); }
  std::uint64_t WallMillis() const override;
  // Returns a new timestamp of the source, and sets the clock by it.
  Result<std::uint64_t> GetTimestamp();

  // Sets the barrier at `timestamp`, and renews it from now on. Returns kOutOfRange if GC has
  // passed that timestamp.
  Status Hold(std::uint64_t timestamp);
  // Lets the next renewal move the barrier to `timestamp`.
  void Advance(std::uint64_t timestamp) { held_ = timestamp; }
  // Removes the barrier if Hold() has been called. Ignores errors, because it expires by itself.
  void Release();

  const std::string& service() const { return service_; }

 private:
  Status Renew();

  backup::Cluster& source_;
  const std::string service_;
  const Duration ttl_;
  const std::function<void(const std::string&)> on_warning_;
  const posix::BootClock clock_;
  std::atomic<std::int64_t> offset_ms_ = 0;  // The source's wall time minus the local one.
  std::atomic<std::uint64_t> held_ = 0;
  std::jthread renewer_;  // It is declared last, so that it ends first.
};

}  // namespace rutile::copy
