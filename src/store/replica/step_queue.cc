#include "store/replica/step_queue.h"

#include <cstddef>
#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// A buffer that a burst has grown beyond this many messages is freed.
constexpr std::size_t kMaxRetainedInputs = 256;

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

void StepQueue::Run() {
  {
    MutexLock lock(mutex_);
    running_.swap(waiting_);
  }
  RUTILE_SOMETIMES(running_.size() > 1, "store: one task steps several messages");
  for (Input& input : running_) input.client->Step(input.from, input.message, input.promise_epoch);
  running_.clear();
  if (running_.capacity() > kMaxRetainedInputs) running_ = std::vector<Input>();
}

}  // namespace rutile::store
