#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "base/status.h"
#include "base/time.h"
#include "env/posix/posix_clock.h"
#include "job/cluster.h"

namespace rutile::copy {

// The service safe point that keeps GC from removing the source's versions at a copy's timestamp.
// It outlives the process by its TTL, so that an interrupted copy can resume. Not thread-safe.
class SafePoint {
 public:
  SafePoint(backup::Cluster& cluster, std::uint64_t timestamp, Duration ttl)
      : SafePoint(cluster, "copy-" + std::to_string(timestamp), timestamp, ttl) {}
  SafePoint(backup::Cluster& cluster, std::string service, std::uint64_t timestamp, Duration ttl)
      : cluster_(cluster), service_(std::move(service)), timestamp_(timestamp), ttl_(ttl) {}

  // Sets or extends the safe point. Returns kOutOfRange if GC has passed the timestamp, in which
  // case earlier reads may have been wrong.
  Status Renew();
  // Calls Renew() if a part of the TTL has passed since the last time.
  Status RenewIfDue();
  // Ignores errors, because the safe point expires by itself.
  void Remove();

  const std::string& service() const { return service_; }

 private:
  backup::Cluster& cluster_;
  const std::string service_;
  const std::uint64_t timestamp_;
  const Duration ttl_;
  const posix::BootClock clock_;
  Instant renewed_at_ = {};
};

}  // namespace rutile::copy
