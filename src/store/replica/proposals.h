#pragma once

#include <atomic>
#include <cstddef>
#include <string>
#include <vector>

#include "base/ids.h"
#include "raft/log_tail.h"
#include "raft/ring_queue.h"
#include "store/apply/apply_backlog.h"

namespace rutile::store {

// What a replica has proposed and not handed out to apply, and what becomes of it.
//
// Whoever loses its office keeps its proposals: the next leader may have their entries and commit
// them, or put others in their place. The log tells as soon as it reaches this store again: those
// that are committed are applied and answered as if nothing had happened, the others were certainly
// never executed, and never will be.
//
// Only on the replica's executor, but for size().
class Proposals {
 public:
  explicit Proposals(RegionId region) : region_(region) {}

  // Above all others: by term, then by index.
  void Push(Proposal proposal);
  // After every change of the log, before what is committed is taken: those that are overruled are
  // told StaleCommand.
  void RefuseOverruled(const raft::LogTail& tail);
  // The log begins anew after `id`: nobody tells any more what was there before. What comes after
  // it, or was proposed in a later term, is decided as ever.
  void SettleBySnapshot(LogId id);
  // Those of the entries up to `last`, which are committed.
  std::vector<Proposal> Take(LogId last);
  // Whoever leads next decides about what is here.
  void OnOfficeLost();
  // Nobody will ever tell what becomes of them: they are told Undetermined.
  void Abandon(const std::string& why);

  std::size_t size() const { return size_.load(std::memory_order_relaxed); }

 private:
  void Changed() { size_.store(waiting_.size(), std::memory_order_relaxed); }

  const RegionId region_;
  // Of all terms in which this peer led. None of a term below `settled_` that is not in the log.
  raft::RingQueue<Proposal> waiting_;
  Term settled_ = {};
  std::atomic<std::size_t> size_ = 0;
};

}  // namespace rutile::store
