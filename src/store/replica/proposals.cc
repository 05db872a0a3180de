#include "store/replica/proposals.h"

#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// Those that are not to be kept, in their order.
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
  Changed();
}

// Terms only rise along a log. So when an entry of a later term is committed, all that will ever be
// there of earlier terms is committed as well. That another entry stands in the place of a proposal
// says nothing before: it may be cut in its turn, and that of the proposal come back.
void Proposals::RefuseOverruled(const raft::LogTail& tail) {
  if (waiting_.empty()) return;
  const Term decided = tail.TermAt(tail.committed()).value_or(Term());
  if (decided <= settled_) return;
  settled_ = decided;
  std::vector<Proposal> overruled = TakeUnless(waiting_, [&](const Proposal& proposal) {
    return proposal.id.term >= decided || tail.Contains(proposal.id);
  });
  Changed();
  RUTILE_SOMETIMES(!overruled.empty(), "store: another entry was committed in a write's place");
  for (Proposal& proposal : overruled) proposal.done(RegionError(StaleCommand()));
}

void Proposals::SettleBySnapshot(LogId id) {
  // What has a later term than the snapshot is not in it, whatever its index.
  std::vector<Proposal> covered = TakeUnless(waiting_, [&](const Proposal& proposal) {
    return proposal.id.index > id.index || proposal.id.term > id.term;
  });
  Changed();
  RUTILE_SOMETIMES(!covered.empty(), "store: a snapshot covers a write that was not decided");
  for (Proposal& proposal : covered) {
    proposal.done(RegionError(
        Undetermined{.reason = "region " + ToString(region_) +
                               " came back as a snapshot, which does not tell of single writes"}));
  }
}

std::vector<Proposal> Proposals::Take(LogId last) {
  std::vector<Proposal> taken;
  // All up to there are in the log: see RefuseOverruled().
  while (!waiting_.empty() && waiting_.front().id <= last) {
    taken.push_back(std::move(waiting_.front()));
    waiting_.pop_front();
  }
  Changed();
  return taken;
}

void Proposals::OnOfficeLost() {
  RUTILE_SOMETIMES(!waiting_.empty(), "store: leadership is lost with writes undecided");
  std::vector<Task> told;
  for (std::size_t i = 0; i < waiting_.size(); ++i) {
    Proposal& proposal = waiting_[i];
    // The payload is the log's. What is kept here is small, and still counts as a write that waits.
    proposal.admitted.bytes.Reset();
    if (proposal.on_office_lost) told.push_back(std::exchange(proposal.on_office_lost, {}));
  }
  for (Task& task : told) task();
}

void Proposals::Abandon(const std::string& why) {
  std::vector<Proposal> undecided = TakeUnless(waiting_, [](const Proposal&) { return false; });
  Changed();
  for (Proposal& proposal : undecided) {
    proposal.done(
        RegionError(Undetermined{.reason = "what becomes of it in region " + ToString(region_) +
                                           " cannot be known here: " + why}));
  }
}

}  // namespace rutile::store
