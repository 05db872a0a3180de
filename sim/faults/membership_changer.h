#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "base/time.h"
#include "env/sim/world.h"
#include "sim/cluster/cluster.h"
#include "store/admin/member_change.h"
#include "store/read/read_delegate.h"

namespace rutile::sim {

// Requests membership changes and leader transfers in the user regions, as an administrator might.
//
// A number supplied by the caller selects one of the changes that are valid at that moment. If the
// cluster rejects it, a different change is tried. The class uses no randomness: its behavior
// depends only on its calls and on the cluster's state.
//
// Not thread-safe: used on the simulation thread.
class MembershipChanger {
 public:
  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  MembershipChanger(World& world, Cluster& cluster) : world_(world), cluster_(cluster) {}

  // Sets the nodes that may be lost, a minority of those with replicas. No change will make a
  // region's quorum depend on them.
  void SetExpendable(const std::set<std::size_t>& nodes) { expendable_ = nodes; }

  // Starts one membership change, and retries it for `span`, but for at least three seconds.
  void ChangeMembers(std::uint64_t choice, Duration span);
  // Makes one attempt to transfer the leadership of the first user region to another voter, on
  // `preferred_node` if that node has one.
  void Transfer(std::uint64_t preferred_node);
  // Cancels all retries in progress.
  void Stop() { ++generation_; }
  // Cancels earlier requests, then retries until one more membership change and one more leader
  // transfer have taken effect. All nodes except those in `absent` must be up.
  void ForceChangeAndTransfer(const std::set<std::size_t>& absent);

  // Returns how many configuration changes of the first user region any node that is up has
  // applied. Leaving a joint configuration counts as a change.
  std::uint64_t changes() const;
  // Returns how many leader transfers of that region have reached their target.
  std::uint64_t transfers() const { return transfers_; }

 private:
  using Steps = std::vector<store::MemberStep>;
  // Whether a proposed change succeeded. It is empty until the response arrives.
  using Outcome = std::shared_ptr<std::optional<bool>>;

  // Returns the leader with the highest term of each user region, sorted by region id.
  std::vector<store::LeaseState> Leaders() const;
  std::optional<store::LeaseState> Leader(RegionId region = store::kFirstUserRegion) const;
  bool CanHostReplica(std::size_t node) const;
  bool HasSafeVoters(const store::Region& region, const Steps& steps) const;
  // Returns all valid changes, grouped by kind. No group is empty.
  std::vector<std::vector<Steps>> ValidChanges(const store::Region& region) const;
  // Selects one of ValidChanges() by `number`. Returns no steps if there is none or if the region
  // is still in a joint configuration.
  Steps Choose(const store::Region& region, std::uint64_t number) const;
  void TryChange(std::uint64_t choice, Duration until);
  void AwaitChange(std::uint64_t choice, Duration until, const Outcome& result);
  // Completes a move to store `to`: when the new learner there has caught up, it promotes the
  // learner and removes a voter in one joint change.
  void MoveReplica(RegionId region, std::uint64_t choice, StoreId to, Duration until);
  // Proposes the change on `leader`, with the region epoch in that state. It allocates an id for a
  // new peer first.
  Outcome Propose(const store::LeaseState& leader, Steps steps);
  void Send(const store::LeaseState& leader, Steps steps, const Outcome& result);
  void StartTransfer(const store::LeaseState& leader, std::uint64_t preferred_node);
  void AwaitTransfer(PeerId to, Term after, Duration until);
  void RetryChangeAndTransfer(std::uint64_t attempt, std::uint64_t changes,
                              std::uint64_t transfers);
  // Takes the next step toward a leader transfer. If there is no other voter, it promotes or adds a
  // learner first.
  void ForceTransfer(const store::LeaseState& leader, std::uint64_t attempt);
  // Runs `task` after `delay`, unless Stop() is called first.
  void Schedule(Duration delay, Task task);

  World& world_;
  Cluster& cluster_;
  std::set<std::size_t> expendable_;
  std::set<std::size_t> absent_;
  std::uint64_t transfers_ = 0;
  std::uint64_t generation_ = 0;  // Incremented by Stop() to cancel scheduled tasks.
};

}  // namespace rutile::sim
