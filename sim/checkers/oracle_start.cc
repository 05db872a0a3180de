// The part of GroupOracle that checks what a replica recovers when it restarts.

#include <algorithm>
#include <utility>

#include "base/diagnostics/probe.h"
#include "sim/checkers/oracle_group.h"

namespace rutile::sim {

void GroupOracle::OnStart(const raft::CoreView& view, const raft::HardState& hard_state) {
  Replica& replica = At(view.id);
  if (MayRestartEmpty(replica, view, hard_state) || WasNeverWritten(replica, view, hard_state)) {
    replica = Replica();
    std::erase_if(votes_, [&](const auto& vote) { return vote.first.first == view.id; });
  }
  if (replica.known) {
    CheckRestart(replica, view, hard_state);
  } else if (committed_.empty() && view.base.index > history_begin_) {
    history_begin_ = committed_end_ = view.base.index;  // All initial members start at this index.
  }
  AdoptRecoveredState(replica, view);
  replica.disk_state = replica.submitted_state = hard_state;
  // A region created by a split starts in term 1, after entry 1.
  const bool may_be_new =
      view.last.index <= Index(1) && hard_state.term <= Term(1) && hard_state.vote == PeerId();
  replica.has_written = replica.has_written || !may_be_new;
  if (view.committed > committed_end_ && committed_.empty()) {
    // The group already had a history when the oracle started to observe it.
    history_begin_ = committed_end_ = view.committed;
  }
  replica.committed = view.committed;
  CheckCursors(replica, view);
  CheckMembership(replica, view);
}

// Returns whether the replica may have forgotten its votes. That is allowed for a replica that was
// created for a peer that never became a member and was then destroyed: its log was always empty,
// and it was not a voter in any configuration.
bool GroupOracle::MayRestartEmpty(const Replica& replica, const raft::CoreView& view,
                                  const raft::HardState& hard_state) const {
  const bool is_empty = replica.known && replica.memory.last() == LogId{} &&
                        replica.disk.last() == LogId{} && view.last == LogId{} &&
                        hard_state == raft::HardState{};
  return is_empty && !voters_.contains(view.id);
}

// Returns whether the replica was created by a split that a crash undid before the replica had
// written anything to its log. It has promised nothing, and may now be initialized by a snapshot.
bool GroupOracle::WasNeverWritten(const Replica& replica, const raft::CoreView& view,
                                  const raft::HardState& hard_state) {
  return replica.known && !replica.has_written && view.last == LogId{} &&
         hard_state == raft::HardState{};
}

// Sets the reference model, both memory and disk, to the state that the core recovered.
void GroupOracle::AdoptRecoveredState(Replica& replica, const raft::CoreView& view) {
  ReferenceLog found;
  found.Reset(view.base);
  const Index resident = view.first_resident;
  for (Index i = view.base.index.Next(); i <= view.last.index; i = i.Next()) {
    const std::optional<Term> term = view.tail->TermAt(i);
    if (!term) {
      ReportProblem("L7", view.id, "no term at " + ToString(i) + " after a restart");
      break;
    }
    ReferenceEntry item{.entry = {.id = {*term, i}}, .number = next_number_++};
    // The model from before the restart supplies the entries that are not resident now.
    const ReferenceEntry* before = replica.disk.Find(i);
    if (before != nullptr && before->entry.id == item.entry.id) {
      item.entry = before->entry;
      item.hash = before->hash;
    } else if (const auto seen = entries_.find(item.entry.id); seen != entries_.end()) {
      // The entry was compacted, but the compaction was not durable before the restart.
      item.hash = seen->second.hash;
    }
    found.Append(std::move(item));
  }
  if (resident <= view.last.index) {
    const auto slice = view.tail->Read(resident.Prev(), view.last.index, SIZE_MAX);
    LogId before = slice ? slice->prev : LogId();
    ReferenceLog filled;
    filled.Reset(view.base);
    for (Index i = view.base.index.Next(); i < resident; i = i.Next()) {
      filled.Append(*found.Find(i));
    }
    for (const Entry& entry : slice ? slice->entries : Entries()) {
      ReferenceEntry item{.entry = CopyOf(entry), .hash = HashOf(entry), .number = next_number_++};
      Register(view.id, before, item);
      before = entry.id;
      filled.Append(std::move(item));
    }
    found = std::move(filled);
  }
  replica.known = true;
  replica.memory = found;
  replica.disk = std::move(found);
  replica.pending_writes.clear();
  replica.configurations.assign(1, {view.base, *view.base_configuration});
  RecordVoters(*view.base_configuration);
  for (Index i = view.base.index.Next(); i <= view.last.index; i = i.Next()) {
    const ReferenceEntry* item = replica.memory.Find(i);
    if (item != nullptr) RecordConfiguration(replica, item->entry);
  }
  replica.term = view.term;
  replica.vote = view.vote;
  replica.role = view.role;
  replica.applying = view.applying;
  replica.applied = view.applied;
  replica.durable = view.durable;
}

// Returns whether the recovered state equals the reference model's disk.
bool GroupOracle::MatchesDisk(const Replica& replica, const raft::CoreView& view,
                              const raft::HardState& hard_state) const {
  if (hard_state.term != replica.disk_state.term || hard_state.vote != replica.disk_state.vote) {
    return false;
  }
  // If the state machine was ahead of the log, the log is reset to the applied entry.
  const bool was_reset =
      view.base == view.last && view.applied == view.base.index && !view.base.index.IsZero();
  if (was_reset && MayBeCommitted(view.base) && !replica.disk.Contains(view.base)) return true;
  if (view.last != replica.disk.last()) return false;
  // Logs with equal ids at two indexes are equal in between, so comparing the terms is enough.
  const Index from = std::max(view.base.index, replica.disk.base().index);
  for (Index i = view.last.index; i > from; i = i.Prev()) {
    const ReferenceEntry* item = replica.disk.Find(i);
    if (item == nullptr || view.tail->TermAt(i) != std::optional(item->entry.id.term)) return false;
  }
  return true;
}

// Returns whether the disk has lost entries and the replica knows it. Its log must then be a prefix
// of the old one or be reset to the applied entry. It may also be empty, if the replica discarded
// everything because its data was damaged. Records the lost entries in `replica`.
bool GroupOracle::MatchesDiskAfterLoss(Replica& replica, const raft::CoreView& view,
                                       const raft::HardState& hard_state) const {
  const LogId last = replica.disk.last();
  if (!hard_state.impaired_until || *hard_state.impaired_until < last || last <= view.last) {
    return false;
  }
  if (hard_state.term != replica.disk_state.term || hard_state.vote != replica.disk_state.vote) {
    return false;
  }
  const bool is_empty = view.last == LogId();
  if (!is_empty && !replica.disk.Contains(view.last)) return false;
  if (is_empty) replica.compacted = Index();
  const Index from = std::max(view.base.index, replica.disk.base().index);
  for (Index i = view.last.index; i > from; i = i.Prev()) {
    const ReferenceEntry* item = replica.disk.Find(i);
    if (item == nullptr || view.tail->TermAt(i) != std::optional(item->entry.id.term)) return false;
  }
  for (Index i = view.last.index.Next(); i <= last.index; i = i.Next()) {
    if (const ReferenceEntry* item = replica.disk.Find(i)) replica.lost.insert(item->entry.id);
  }
  if (is_empty) replica.lost_base = std::max(replica.lost_base, replica.disk.base().index);
  if (!is_empty && !replica.unrepaired) replica.unrepaired = replica.disk;
  RUTILE_SOMETIMES(true, "sim: a replica restarts after its disk has lost entries");
  return true;
}

// Checks that the recovered state includes all completed writes and some prefix of the pending
// ones.
void GroupOracle::CheckRestart(Replica& replica, const raft::CoreView& view,
                               const raft::HardState& hard_state) {
  const auto found = [&] {
    return MatchesDisk(replica, view, hard_state) ||
           MatchesDiskAfterLoss(replica, view, hard_state);
  };
  bool recovers = found();
  if (!recovers && replica.unrepaired) {  // The damage may have been temporary.
    ReferenceLog repaired = std::exchange(replica.disk, *replica.unrepaired);
    recovers = found();
    if (!recovers) replica.disk = std::move(repaired);
  }
  while (!recovers && !replica.pending_writes.empty()) {
    Persist(replica, replica.pending_writes.front());
    replica.pending_writes.pop_front();
    recovers = found();
  }
  if (!recovers) {
    ReportProblem("R1", view.id,
                  "recovered after a restart: log " + ToString(view.base) + " to " +
                      ToString(view.last) + ", " + raft::ToString(hard_state) + "; written: log " +
                      ToString(replica.disk.base()) + " to " + ToString(replica.disk.last()) +
                      ", " + raft::ToString(replica.disk_state));
  }
  if (view.applied < replica.compacted) {
    ReportProblem("L9", view.id,
                  "the log was compacted up to " + ToString(replica.compacted) +
                      ", the state machine is at " + ToString(view.applied));
  }
  if (view.committed > committed_end_) {
    ReportProblem("L6", view.id,
                  ToString(view.committed) +
                      " is stored as committed, but no leader has committed beyond " +
                      ToString(committed_end_));
  }
}

}  // namespace rutile::sim
