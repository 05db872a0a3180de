// How the two replicas of a merge meet on a store: docs/design/merge.md. They may live on different
// executors, so the target waits before its Absorb until the source has stopped.

#include <utility>

#include "base/diagnostics/probe.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

constexpr Duration kAskForRoom = Milliseconds(2);

}  // namespace

// A change of members is in force as soon as it is appended, so apply could not refuse it.
bool Replica::MayBeFrozen() const {
  const raft::LogTail& tail = raft_.tail();
  if (tail.TermAt(tail.applied()) != raft_.term()) return true;
  return merge_at_.term == raft_.term() && merge_at_.index > tail.applied();
}

void Replica::MakeRoom(Growth growth) {
  // An earlier descriptor that reaches the store afterwards would take the keys away again.
  if (retired_) TellRegion();
  bool has_news = split_.left != nullptr;
  {
    MutexLock lock(mutex_);
    has_news = has_news || new_region_ != nullptr;
  }
  const Room room = has_news ? Room::kNotYet : host_.MakeRoom(growth);
  if (room != Room::kNotYet) return apply_.OnRoom(room);
  parts_.executor.PostAfter(kAskForRoom,
                            WhileAlive([this, growth = std::move(growth)] { MakeRoom(growth); }));
}

Room Replica::Yield(const Freeze& freeze) {
  parts_.executor.Post(WhileAlive([this, freeze] {
    if (yields_) return;
    if (retired_ || !region_->frozen || *region_->frozen != freeze) {
      RUTILE_SOMETIMES(true, "store: a source has lost its data before it is absorbed");
      return yielded_.store(Room::kSourceLost);
    }
    yields_ = true;
    StopForGood();
  }));
  return yielded_.load();
}

}  // namespace rutile::store
