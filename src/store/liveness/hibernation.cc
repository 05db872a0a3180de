#include "store/liveness/hibernation.h"

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// A healthy election takes fewer election timeouts than this, and a needless query does no harm.
constexpr int kTimeoutsBeforeMembershipQuery = 3;

}  // namespace

void Hibernation::Wake(Instant now) {
  RUTILE_SOMETIMES(true, "store: a hibernated region wakes");
  is_ticking_ = true;
  leader_contact_ = now;  // The leader had no reason to send anything until now.
}

bool Hibernation::PollMembershipQuery(Instant now, const ReplicaOptions& options) {
  const Duration timeout = options.tick * options.election_ticks * kTimeoutsBeforeMembershipQuery;
  if (now - leader_contact_ < timeout) return false;
  leader_contact_ = now;
  return true;
}

}  // namespace rutile::store
