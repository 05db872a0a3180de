#pragma once

#include <cstdint>
#include <optional>

#include "base/ids.h"
#include "base/random.h"
#include "base/time.h"
#include "raft/raft.h"
#include "store/admin/member_change.h"
#include "store/liveness/store_heartbeat.h"
#include "store/peer_message.h"
#include "store/region/region.h"
#include "store/repair/data_state.h"

namespace rutile::store {

// Both sides of the protocol that re-replicates a replica whose data are damaged.
//
//   1. A damaged leader first loses its leadership, through ElectionPriority.
//   2. While the damaged SST is in place, the follower asks its leader to confirm an intact copy,
//      so that DamageRepair may drop the SST.
//   3. The follower then asks whether the group can spare it. The leader permits one peer at a
//      time. Until then, the follower serves what it can read and keeps asking. One of two
//      voters can never be spared, so it gets the permit anyway.
//   4. With the permit, it stops, and the store replaces it by an empty replica that gets a
//      snapshot. That one keeps the term and the vote, and is impaired (HardState::impaired_until)
//      until its log is as long as before. So everything that it has acknowledged stays safe.
//
// Not thread-safe: owned by ReplicaLifecycle and used on its replica's executor.
class RebuildState {
 public:
  // --- The damaged replica.

  // Returns whether the state has changed. A replica whose apply is stuck cannot become intact.
  bool SetDataState(DataState state);
  // Records that an entry or a snapshot has hit damaged data, so nothing more will be applied.
  void OnApplyStuck() { is_apply_stuck_ = true; }
  bool is_damaged() const { return data_ != DataState::kIntact; }
  bool is_apply_stuck() const { return is_apply_stuck_; }
  // Returns whether the data are lost and nothing else depends on them or is about to replace them.
  bool CanDiscardData(const Region& region, bool is_installing) const;
  // Returns false while one of two voters has uncommitted entries. The leader may lose those in a
  // crash, and could then never get the vote of the impaired replica.
  static bool CanDiscardLog(const raft::Raft& follower);

  // Returns whether the timer that repeats the query must be started, or started again.
  bool RenewQueryTimer(bool is_stopped);
  bool has_query_timer() const { return has_query_timer_; }
  // Returns the number for the next RebuildQuery, or nothing if there is nothing to ask.
  std::optional<std::uint64_t> NextQuery(bool may_rebuild, Random& random);
  bool AnswersLastQuery(const RebuildPermit& permit) const { return permit.number == last_query_; }

  // --- The leader.

  // Returns whether `query` gets a permit.
  bool Permit(const RebuildQuery& query, const Region& region, const LeaderView& view,
              const StoreLiveness& liveness, Instant now);
  // Ends the wait for the permitted peer once the leader has seen that its log is empty. From then
  // on, HasQuorumWithout() takes that into account.
  void OnSnapshotWanted(PeerId peer, const raft::Raft& leader, Instant now);

 private:
  DataState data_ = DataState::kIntact;
  bool is_apply_stuck_ = false;
  bool has_query_timer_ = false;
  std::uint64_t last_query_ = 0;

  // The peer that got the last permit, and its match index at that time. No other peer gets a
  // permit before `exclusive_until_`.
  PeerId permitted_ = {};
  Index permitted_match_ = {};
  Instant exclusive_until_ = {};
};

}  // namespace rutile::store
