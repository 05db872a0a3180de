#include "store/replica/proposals.h"

#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// Removes and returns, in order, the proposals for which `keep` is false.
template <class Keep>
std::vector<Proposal> TakeUnless(raft::RingQueue<Proposal>& proposals, const Keep& keep) {
  std::vector<Proposal> taken;
  for (auto all = std::exchange(proposals, {}); !all.empty(); all.pop_front()) {
    if (keep(all.front())) {
      proposals.push_back(std::move(all.front()));
    } else {
      taken.push_back(std::move(all.front()));
    }
  }
  return taken;
}

}  // namespace

void Proposals::Push(Proposal proposal) {
  waiting_.push_back(std::move(proposal));
  ticks_since_step_down_ = 0;
  PublishSize();
}

// Terms never decrease along a log. So once an entry of a later term is committed, every entry of
// an earlier term that will ever be committed already is. Until then, another entry at a proposal's
// index proves nothing: it may be truncated too, and the proposal's entry may return.
void Proposals::RejectSuperseded(const raft::LogTail& tail) {
  if (waiting_.empty()) return;
  const Term decided = tail.TermAt(tail.committed()).value_or(Term());
  if (decided <= settled_) return;
  settled_ = decided;
  std::vector<Proposal> superseded = TakeUnless(waiting_, [&](const Proposal& proposal) {
    return proposal.id.term >= decided || tail.Contains(proposal.id);
  });
  PublishSize();
  RUTILE_SOMETIMES(!superseded.empty(), "store: another entry was committed at a proposal's index");
  for (Proposal& proposal : superseded) proposal.done(RegionError(StaleCommand()));
}

void Proposals::FailCoveredBySnapshot(LogId id) {
  // A proposal of a later term than the snapshot is not in it, whatever its index.
  std::vector<Proposal> covered = TakeUnless(waiting_, [&](const Proposal& proposal) {
    return proposal.id.index > id.index || proposal.id.term > id.term;
  });
  PublishSize();
  RUTILE_SOMETIMES(!covered.empty(), "store: a snapshot covers an undecided proposal");
  for (Proposal& proposal : covered) {
    proposal.done(RegionError(Undetermined{
        .reason =
            "region " + ToString(region_) +
            " was restored from a snapshot, which does not show whether this write was applied"}));
  }
}

std::vector<Proposal> Proposals::TakeCommitted(LogId last) {
  std::vector<Proposal> taken;
  // All of these are in the log. See RejectSuperseded().
  while (!waiting_.empty() && waiting_.front().id <= last) {
    taken.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
  }
  PublishSize();
  return taken;
}

void Proposals::OnStepDown() {
  RUTILE_SOMETIMES(!waiting_.empty(), "store: a leader steps down with undecided proposals");
  std::vector<Task> callbacks;
  for (std::size_t i = 0; i < waiting_.size(); ++i) {
    Proposal& proposal = waiting_[i];
    // The log owns the payload now. The proposal itself is small, and still counts as an
    // outstanding write.
    proposal.admitted.bytes.Reset();
    if (proposal.on_step_down) callbacks.push_back(std::exchange(proposal.on_step_down, {}));
  }
  for (Task& task : callbacks) task();
}

void Proposals::TickWithoutLeadership(int election_ticks) {
  if (!needs_ticks() || ++ticks_since_step_down_ < election_ticks) return;
  ticks_since_step_down_ = -1;
  const Status status(Code::kUnavailable,
                      "this store has lost the leadership of region " + ToString(region_) +
                          " and cannot reach the next leader; a write may or may not take effect");
  for (std::size_t i = 0; i < waiting_.size(); ++i) {
    const std::shared_ptr<Interruptible> call = std::exchange(waiting_[i].call, {}).lock();
    RUTILE_SOMETIMES(call != nullptr, "store: the call of an undecided write is interrupted");
    if (call != nullptr) call->Interrupt(status);
  }
}

void Proposals::Abandon(const std::string& reason) {
  std::vector<Proposal> undecided = TakeUnless(waiting_, [](const Proposal&) { return false; });
  PublishSize();
  for (Proposal& proposal : undecided) {
    proposal.done(RegionError(
        Undetermined{.reason = "the outcome of the write in region " + ToString(region_) +
                               " cannot be determined on this store: " + reason}));
  }
}

}  // namespace rutile::store
