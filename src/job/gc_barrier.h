#pragma once

#include <atomic>
#include <string>
#include <utility>

#include "job/cluster.h"
#include "job/progress.h"

namespace rutile::job {

// Keeps a client::GcBarrier for a job. It renews it on a thread of its own, so the barrier also
// lasts while the job waits. Unless it is released, it outlives the process by its TTL, so that the
// job can resume.
//
// Not thread-safe.
class GcBarrier {
 public:
  GcBarrier(Cluster& cluster, std::string service, Duration ttl, OnNote on_note)
      : cluster_(cluster), service_(std::move(service)), ttl_(ttl), on_note_(std::move(on_note)) {}

  // Sets the barrier at `timestamp`. Returns kOutOfRange if GC has passed it, so success also
  // proves that GC has affected no earlier read at that timestamp.
  Status Hold(std::uint64_t timestamp);
  // Lets the next renewal move the barrier to `timestamp`.
  void Advance(std::uint64_t timestamp) { held_ = timestamp; }
  // Returns kOutOfRange if a renewal has found that GC has passed the barrier.
  Status Check() const;
  // Removes the barrier. If that fails, it expires by itself.
  void Release() { static_cast<void>(Remove(kBriefTimeout)); }
  Status Remove(Duration timeout);
  const std::string& service() const { return service_; }

 private:
  Status Renew(Duration timeout);

  Cluster& cluster_;
  const std::string service_;
  const Duration ttl_;
  const OnNote on_note_;
  std::atomic<std::uint64_t> held_ = 0;
  std::atomic<std::uint64_t> passed_ = 0;  // GC may have advanced to this timestamp.
  Process::Thread renewer_;                // It is declared last, so that it ends first.
};

}  // namespace rutile::job
