#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "env/env.h"
#include "raft/types.h"

namespace rutile::store {

// Carries Raft messages to the replicas on one executor.
//
// With many regions, a batch from the network has about one message for each replica, so a queue
// per replica would combine nothing. Here one task steps the messages that have accumulated, from a
// reused buffer. Messages keep their order. They are not ordered with other tasks of the executor,
// as if the network had delivered them sooner or later.
//
// Push() is thread-safe.
class StepQueue {
 public:
  // A replica as the queue sees it.
  class Client {
   public:
    virtual ~Client() = default;
    // Runs on the executor, and may move from `message`.
    virtual void Step(StoreId from, raft::Message& message, std::uint64_t promise_epoch) = 0;
  };

  // `executor` must be shut down before the queue is destroyed.
  explicit StepQueue(Executor& executor) : executor_(executor) {}

  // Keeps `client` alive until its step. Like Executor::Dispatch(), it may run that step itself.
  void Push(std::shared_ptr<Client> client, StoreId from, raft::Message&& message,
            std::uint64_t promise_epoch);
  // Runs `task` on the executor once the messages that are queued now have been stepped, which may
  // be immediately. REQUIRES: the caller is on the executor, and no earlier task is still waiting.
  void AfterBacklog(Task task);

 private:
  struct Input {
    std::shared_ptr<Client> client = {};
    StoreId from = {};
    raft::Message message = {};
    std::uint64_t promise_epoch = 0;
  };

  void Run();

  Executor& executor_;
  // Only the executor uses the next three fields.
  std::vector<Input> running_;
  std::size_t backlog_ = 0;  // The number of steps that `after_backlog_` still waits for.
  Task after_backlog_;
  Mutex mutex_;
  // Invariant: unless it is empty, one Run() is yet to take it.
  std::vector<Input> waiting_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
