#pragma once

#include <cstddef>

#include "base/small_vector.h"
#include "raft/log_tail.h"
#include "raft/ring_queue.h"
#include "raft/types.h"

namespace rutile::raft {

// Holds *promises*, the messages that assert durable state, until that state is on disk. Votes and
// vote requests wait for the hard state. Append replies also wait for the entries that they
// acknowledge.
//
// All held messages belong to the current term, so the owner must drop them when the term changes.
//
// Not thread-safe: owned by DurableState.
class Promises {
 public:
  // Holds `message` until the write `mark.write` completes. `mark.index` is the last entry that the
  // message acknowledges, or zero if it waits only for the hard state. `mark.epoch` is the tail's
  // current epoch.
  //
  // Within each of these two kinds, `mark.write` must not decrease between calls. A message with a
  // nonzero index must be a successful kAppendReply, and only its recipient, term and `match` are
  // kept.
  void Hold(Message&& message, const Mark& mark);
  // Moves the messages whose writes have completed to `out`, in order. `from` is this peer's id. An
  // acknowledgement of entries that were truncated in the meantime is dropped, and consecutive
  // acknowledgements to one peer are merged into the last.
  void Release(PeerId from, const LogTail& tail, Messages& out);
  void DropAll();
  std::size_t size() const { return state_waiters_.size() + log_waiters_.size(); }

 private:
  struct Held {
    Message message = {};
    WriteNumber write = {};
  };
  // A held kAppendReply. Nearly all held messages are of this kind, so it is stored compactly.
  struct Acknowledgement {
    PeerId to = {};
    Mark mark = {};  // Carries the acknowledged index and the message's term.
  };

  void HoldAcknowledgement(const Message& message, const Mark& mark);
  void ReleaseStateWaiters(WriteNumber durable, Messages& out);

  // The messages that wait for the hard state, and those that wait for log entries. They are
  // separate so that the former do not queue behind a slow log write. Invariant: both are ordered
  // by write number.
  SmallVector<Held, 0> state_waiters_ = {};
  RingQueue<Acknowledgement, 1> log_waiters_ = {};
};

}  // namespace rutile::raft
