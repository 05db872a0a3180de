#include "store/replica/step_queue.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// A buffer that a burst has grown beyond this many messages is freed.
constexpr std::size_t kMaxRetainedInputs = 256;
// After this many steps, the executor's other tasks get a turn.
constexpr int kMaxStepsPerTask = 256;

}  // namespace

void StepQueue::Push(std::shared_ptr<Client> client, StoreId from, raft::Message&& message,
                     std::uint64_t promise_epoch) {
  {
    MutexLock lock(mutex_);
    waiting_.push_back({std::move(client), from, std::move(message), promise_epoch});
    if (waiting_.size() > 1) return;
  }
  executor_.Dispatch([this] { Run(); });
}

void StepQueue::AfterBacklog(Task task) {
  {
    MutexLock lock(mutex_);
    backlog_ = running_.size() + waiting_.size();
  }
  if (backlog_ == 0) return task();
  after_backlog_ = std::move(task);
}

// One task is pending for each of the two buffers that is not empty. Whichever runs first continues
// with `running_`, which holds the older messages, with the oldest at its end.
void StepQueue::Run() {
  if (running_.empty()) {
    {
      MutexLock lock(mutex_);
      running_.swap(waiting_);
    }
    std::reverse(running_.begin(), running_.end());
  }
  RUTILE_SOMETIMES(running_.size() > 1, "store: one task steps several messages");
  for (int steps = 0; !running_.empty(); ++steps) {
    if (steps == kMaxStepsPerTask) return executor_.Post([this] { Run(); });
    Input& input = running_.back();
    input.client->Step(input.from, input.message, input.promise_epoch);
    running_.pop_back();
    if (backlog_ == 0) continue;
    if (--backlog_ == 0) executor_.Post(std::move(after_backlog_));
  }
  if (running_.capacity() > kMaxRetainedInputs) running_ = std::vector<Input>();
}

}  // namespace rutile::store
