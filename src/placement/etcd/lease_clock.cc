#include "placement/etcd/lease_clock.h"

#include <algorithm>
#include <utility>

namespace rutile::placement {
namespace {

// More seconds than any clock of ours will see, and few enough to be added to.
constexpr std::int64_t kForEver = std::int64_t{1} << 32;

Duration TimeOf(const Lease& lease) { return Seconds(std::min(lease.ttl_seconds, kForEver)); }

}  // namespace

bool LeaseClock::Begin(Term term) {
  if (term_ < term) {
    term_ = term;
    entries_.clear();
  }
  return term_ == term;
}

LeaseClock::Entry& LeaseClock::Find(const Lease& lease, Instant now) {
  Entry& entry = entries_[lease.id];
  if (entry.granted_at != lease.granted_at) {
    entry = {.granted_at = lease.granted_at, .until = now + TimeOf(lease)};
  }
  return entry;
}

bool LeaseClock::Renew(const Lease& lease, Instant now) {
  Entry& entry = Find(lease, now);
  if (entry.ending) return false;
  entry.until = std::max(entry.until, now + TimeOf(lease));
  return true;
}

Duration LeaseClock::Left(const Lease& lease, Instant now) {
  const Entry& entry = Find(lease, now);
  return entry.ending ? Duration() : std::max(entry.until - now, Duration());
}

std::vector<EndLeases::One> LeaseClock::TakeEnded(const Values& values, Instant now,
                                                  std::size_t most) {
  std::vector<EndLeases::One> over;
  std::map<std::int64_t, Entry> entries;
  values.VisitLeases([&](const std::shared_ptr<const Lease>& lease) {
    Entry& entry = Find(*lease, now);
    if (entry.until <= now && over.size() < most) {
      entry.ending = true;
      over.push_back({.id = lease->id, .granted_at = lease->granted_at});
    }
    entries.emplace_hint(entries.end(), lease->id, entry);
    return true;
  });
  entries_ = std::move(entries);
  return over;
}

void LeaseClock::EndFailed() {
  for (auto& [id, entry] : entries_) entry.ending = false;
}

}  // namespace rutile::placement
