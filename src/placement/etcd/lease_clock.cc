#include "placement/etcd/lease_clock.h"

#include <algorithm>
#include <utility>

namespace rutile::placement {
namespace {

// About 136 years. Capping the TTL keeps a deadline from overflowing.
constexpr std::int64_t kMaxTtlSeconds = std::int64_t{1} << 32;

Duration TtlOf(const Lease& lease) { return Seconds(std::min(lease.ttl_seconds, kMaxTtlSeconds)); }

}  // namespace

bool LeaseClock::BeginTerm(Term term) {
  if (term_ < term) {
    term_ = term;
    entries_.clear();
  }
  return term_ == term;
}

LeaseClock::Entry& LeaseClock::FindOrStart(const Lease& lease, Instant now) {
  Entry& entry = entries_[lease.id];
  if (entry.granted_at != lease.granted_at) {
    entry = {.granted_at = lease.granted_at, .deadline = now + TtlOf(lease)};
  }
  return entry;
}

bool LeaseClock::Renew(const Lease& lease, Instant now) {
  Entry& entry = FindOrStart(lease, now);
  if (entry.is_revoking) return false;
  entry.deadline = std::max(entry.deadline, now + TtlOf(lease));
  return true;
}

Duration LeaseClock::Remaining(const Lease& lease, Instant now) {
  const Entry& entry = FindOrStart(lease, now);
  return entry.is_revoking ? Duration() : std::max(entry.deadline - now, Duration());
}

std::vector<RevokeLeases::LeaseRef> LeaseClock::TakeExpired(const EtcdStore& etcd, Instant now,
                                                            std::size_t limit) {
  std::vector<RevokeLeases::LeaseRef> expired;
  std::map<std::int64_t, Entry> entries;
  etcd.VisitLeases([&](const std::shared_ptr<const Lease>& lease) {
    Entry& entry = FindOrStart(*lease, now);
    if (entry.deadline <= now && expired.size() < limit) {
      entry.is_revoking = true;
      expired.push_back({.id = lease->id, .granted_at = lease->granted_at});
    }
    entries.emplace_hint(entries.end(), lease->id, entry);
    return true;
  });
  entries_ = std::move(entries);
  return expired;
}

void LeaseClock::OnRevokeFailed() {
  for (auto& [id, entry] : entries_) entry.is_revoking = false;
}

}  // namespace rutile::placement
