#include "env/handoff_batch.h"

#include <utility>

namespace rutile {
namespace {

// NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): one for each thread.
thread_local HandoffBatch* innermost_batch = nullptr;

}  // namespace

HandoffBatch::HandoffBatch() : outer_(std::exchange(innermost_batch, this)) {}

HandoffBatch::~HandoffBatch() {
  std::shared_ptr<Consumer> borrower;
  for (std::size_t i = 0; i < size_; ++i) {
    std::shared_ptr<Consumer> consumer = std::move(consumers_[i]);
    if (borrower == nullptr && consumer->CanRunInline()) {
      borrower = std::move(consumer);
    } else {
      consumer->Notify();
    }
  }
  innermost_batch = outer_;
  if (borrower != nullptr) borrower->RunInline();
}

HandoffBatch* HandoffBatch::Current() { return innermost_batch; }

bool HandoffBatch::Contains(const Consumer& consumer) const {
  for (std::size_t i = 0; i < size_; ++i) {
    if (consumers_[i].get() == &consumer) return true;
  }
  return false;
}

bool HandoffBatch::Add(std::shared_ptr<Consumer> consumer) {
  if (size_ == kMaxConsumers) return false;
  consumers_[size_++] = std::move(consumer);
  return true;
}

}  // namespace rutile
