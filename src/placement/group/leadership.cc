#include "placement/group/leadership.h"

#include <utility>
#include <variant>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"

namespace rutile::placement {

std::optional<Member> Leadership::Leader() const {
  const std::optional<store::GateState> gate = group_.Gate();
  if (!gate || gate->leader == PeerId()) return std::nullopt;
  const store::Peer* peer = gate->region->FindPeer(gate->leader);
  if (peer == nullptr) return std::nullopt;
  return membership_.FindNode(peer->store);
}

void Leadership::Confirm(UniqueFunction<void(Result<Confirmation>)> done) const {
  const std::optional<store::GateState> gate = group_.Gate();
  if (!gate || !gate->is_leader) return done(NotLeader());
  // The replica publishes a lease only after it has applied everything that earlier leaders
  // committed, including the highest timestamp bound.
  const bool has_lease = gate->lease_until && clock_.Now() < *gate->lease_until &&
                         !RUTILE_BUGGIFY("buggify placement: a timestamp without the lease");
  if (has_lease) return done(Confirmation{.term = gate->term, .lease_until = gate->lease_until});
  // A ReadIndex round that starts now proves that no other node was the leader at this time, so no
  // other node can have granted a higher timestamp before this call.
  group_.CatchUp([this, term = gate->term,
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
    return Status(Code::kUnavailable, "not leader of placement; there is none at the moment");
  }
  if (leader->store == membership_.self().id) {
    return Status(Code::kUnavailable, "not leader of placement yet: just elected; try again");
  }
  return Status(Code::kUnavailable, "not leader of placement; the leader is " + leader->name +
                                        " at " + leader->address);
}

Status Leadership::ToStatus(const store::RegionError& error) const {
  if (std::holds_alternative<store::NotLeader>(error)) return NotLeader();
  return Status(Code::kUnavailable, "placement: " + ToString(error));
}

}  // namespace rutile::placement
