#pragma once

#include <cstdint>
#include <string_view>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/time.h"
#include "raft/raft.h"
#include "store/admin/group_members.h"
#include "store/liveness/store_heartbeat.h"
#include "store/liveness/transfer_reason.h"

namespace rutile::store {

// Reports a replica's elections, leader transfers and losses of its quorum as events.
//
// The Raft core does not say why it acts, so this class infers the reason from the messages that
// the replica sends and from the last leader that it knew. The winner reports an election, and the
// old leader a transfer, so each is reported once.
//
// Not thread-safe: owned by Replica and used on its executor.
class LeadershipEvents {
 public:
  // The state of the replica at the time of a call.
  struct Context {
    const raft::Raft& raft;
    const GroupMembers& members;
    const StoreLiveness& liveness;
    Logger& logger;
    Instant now = {};
    Instant leader_contact = {};    // See Hibernation.
    std::string_view ailment = {};  // See ElectionPriority::Ailment().
  };

  static bool IsRelevant(const raft::Message& message) {
    return message.type == raft::MessageType::kVote ||
           message.type == raft::MessageType::kTimeoutNow;
  }

  void OnTransferRequested(PeerId to, TransferReason reason);
  // REQUIRES: IsRelevant(message).
  void OnSend(const raft::Message& message, const Context& context);
  // Call it for raft::Effects::state_changed, after the messages of the same effects.
  void OnStateChanged(const Context& context);

 private:
  void ReportElection(const Context& context) const;
  std::string_view ExplainTransfer(PeerId to, const Context& context) const;

  PeerId last_leader_ = {};   // The last leader that this replica knew. Zero if there was none.
  PeerId requested_to_ = {};  // The target of the last transfer requested from this leader.
  Term led_term_ = {};        // The term that this replica leads, or zero.
  TransferReason requested_reason_ = TransferReason::kRequest;
  bool has_handed_over_ = false;       // The leader has sent TimeoutNow in `led_term_`.
  bool is_transfer_election_ = false;  // The replica's last campaign followed a TimeoutNow.
};

}  // namespace rutile::store
