#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/time.h"
#include "bench/load/target.h"
#include "bench/load/workload.h"

namespace rutile::bench {

// An operation in progress, with everything needed to retry it.
struct PendingOp {
  OpKind kind = OpKind::kPut;
  std::string key = {};
  std::string value = {};
  std::uint32_t limit = 0;
  bool is_low_priority = false;
  OpDone done = {};
  Instant deadline = {};      // No retry starts after this time.
  Instant sent = {};          // When the latest attempt was sent.
  std::uint64_t sent_to = 0;  // The peer id or endpoint index of the latest attempt.
};

// A pool of PendingOp objects, which reuses their buffers. Not thread-safe.
class PendingOps {
 public:
  // Returns a PendingOp with a copy of `op`. It stays valid until Finish().
  PendingOp* Acquire(const Op& op, OpDone done, Instant deadline) {
    if (free_.empty()) {
      all_.push_back(std::make_unique<PendingOp>());
      free_.push_back(all_.back().get());
    }
    PendingOp* pending = free_.back();
    free_.pop_back();
    pending->kind = op.kind;
    pending->key.assign(op.key);
    pending->value.assign(op.value);
    pending->limit = op.limit;
    pending->done = std::move(done);
    pending->deadline = deadline;
    return pending;
  }

  // Returns `pending` to the pool and runs its callback.
  void Finish(PendingOp* pending, const Status& status, bool found) {
    const OpDone done = std::exchange(pending->done, nullptr);
    free_.push_back(pending);
    done(status, found);
  }

 private:
  std::vector<std::unique_ptr<PendingOp>> all_;
  std::vector<PendingOp*> free_;
};

}  // namespace rutile::bench
