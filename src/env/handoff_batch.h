#pragma once

#include <array>
#include <cstddef>
#include <memory>

namespace rutile {

// Postpones the current thread's hand-offs to other threads until the end of a scope, like a plug
// in Linux's block layer.
//
// A thread that completes a batch of work gives the results to others one at a time. If the first
// one woke its consumer, the consumer would process it alone and spend system calls on it, and the
// batch would break up. Inside a HandoffBatch, the results are queued as usual, but each consumer
// is notified only once, when the scope ends. Other threads that use the same consumer are not
// affected. The simulator's executors ignore batches.
//
// Code inside a batch must not wait for a task that it has posted. The scope must end while the
// thread holds no lock, because an idle executor may then run its tasks on this thread.
//
// Not thread-safe: it lives on the stack. Batches may nest, and the innermost one applies.
class HandoffBatch {
 public:
  // The receiver of hand-offs, such as an executor.
  class Consumer {
   public:
    virtual ~Consumer() = default;
    // Starts on what was queued during the batch. It may add further hand-offs to the same batch.
    virtual void Notify() noexcept = 0;
    // A batch lends its thread to the first consumer that can use it. That consumer gets
    // RunInline() in place of Notify(), after all others have been notified.
    virtual bool CanRunInline() const { return false; }
    virtual void RunInline() noexcept { Notify(); }
  };

  HandoffBatch();
  // Notifies the consumers, in the order of their first hand-offs.
  ~HandoffBatch();
  HandoffBatch(const HandoffBatch&) = delete;
  HandoffBatch& operator=(const HandoffBatch&) = delete;

  // Keeps `consumer` alive and notifies it at the end of the thread's batch. Returns false if there
  // is no batch or it is full. The caller must then notify the consumer itself.
  template <class Shared>
  static bool Postpone(Shared& consumer) {
    HandoffBatch* const batch = Current();
    return batch != nullptr &&
           (batch->Contains(consumer) || batch->Add(consumer.shared_from_this()));
  }

 private:
  static constexpr std::size_t kMaxConsumers = 32;

  static HandoffBatch* Current();
  bool Contains(const Consumer& consumer) const;
  bool Add(std::shared_ptr<Consumer> consumer);

  HandoffBatch* const outer_;
  // The first `size_` slots have been used. Those of notified consumers are null.
  std::array<std::shared_ptr<Consumer>, kMaxConsumers> consumers_;
  std::size_t size_ = 0;
};

}  // namespace rutile
