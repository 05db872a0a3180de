#include "placement/group/leadership.h"

#include <utility>
#include <variant>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"

namespace rutile::placement {

std::optional<Member> Leadership::Leader() const {
  const std::optional<store::LeaseState> replica = group_.GetLeaseState();
  if (!replica || replica->leader == PeerId()) return std::nullopt;
  const store::Peer* peer = replica->region->FindPeer(replica->leader);
  if (peer == nullptr) return std::nullopt;
  return membership_.FindNode(peer->store);
}

void Leadership::Confirm(UniqueFunction<void(Result<Confirmation>)> done) const {
  const std::optional<store::LeaseState> replica = group_.GetLeaseState();
  if (!replica || !replica->is_leader) return done(NotLeader());
  // The replica publishes a lease only after it has applied everything that earlier leaders
  // committed, including the highest timestamp bound.
  const bool has_lease = replica->lease_until && clock_.Now() < *replica->lease_until &&
                         !RUTILE_BUGGIFY("buggify placement: a timestamp without the lease");
  if (has_lease)
    return done(Confirmation{.term = replica->term, .lease_until = replica->lease_until});
  // A ReadIndex round that starts now proves that no other node was the leader at this time, so no
  // other node can have granted a higher timestamp before this call.
  group_.CatchUp([this, term = replica->term,
                  done = std::move(done)](std::optional<store::RegionError> error) mutable {
    if (error) return done(ToStatus(*error));
    const bool leads = group_.LeaderTerm() == term;
    RUTILE_SOMETIMES(!leads, "placement: leadership is lost while it is confirmed");
    if (!leads) return done(NotLeader());
    done(Confirmation{.term = term});
  });
}

Status Leadership::NotLeader() const {
  const std::optional<Member> leader = Leader();
  if (!leader) {
    return Status(Code::kUnavailable, Reason::kNotLeader,
                  "not leader of placement; no leader is elected");
  }
  if (leader->store == membership_.self().id) {
    return Status(Code::kUnavailable, Reason::kNotLeader,
                  "not leader of placement yet: just elected; try again");
  }
  return Status(
      Code::kUnavailable, Reason::kNotLeader,
      "not leader of placement; the leader is " + leader->name + " at " + leader->address);
}

Status Leadership::ToStatus(const store::RegionError& error) const {
  if (std::holds_alternative<store::NotLeader>(error)) return NotLeader();
  return Status(Code::kUnavailable, "placement: " + ToString(error));
}

}  // namespace rutile::placement
