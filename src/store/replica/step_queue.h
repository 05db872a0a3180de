#pragma once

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
// Thread-safe.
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

 private:
  struct Input {
    std::shared_ptr<Client> client = {};
    StoreId from = {};
    raft::Message message = {};
    std::uint64_t promise_epoch = 0;
  };

  void Run();

  Executor& executor_;
  std::vector<Input> running_;  // Only Run() uses it.
  Mutex mutex_;
  // Invariant: unless it is empty, one Run() is yet to take it.
  std::vector<Input> waiting_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
