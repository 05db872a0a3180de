#pragma once

#include <cstddef>
#include <cstdint>

#include "raft/ring_queue.h"

namespace rutile::raft {

// Counts the bytes that were handed to a worker that completes its work in order, such as the log
// writer or apply, and that are not done yet. An empty backlog holds little or no heap memory.
//
// Not thread-safe.
class Backlog {
 public:
  // Adds a batch of `bytes`. `number` identifies the batch, and must increase with each call.
  void Add(std::uint64_t number, std::size_t bytes) {
    if (bytes == 0) return;
    batches_.emplace_back(number, bytes);
    bytes_ += bytes;
  }
  // Removes the batches up to and including `number`.
  void DoneUpTo(std::uint64_t number) {
    while (!batches_.empty() && batches_.front().number <= number) {
      bytes_ -= batches_.front().bytes;
      batches_.pop_front();
    }
  }
  void Clear() { *this = Backlog(); }
  std::size_t bytes() const { return bytes_; }

 private:
  struct Batch {
    std::uint64_t number = 0;
    std::size_t bytes = 0;
  };

  RingQueue<Batch, 1> batches_ = {};
  std::size_t bytes_ = 0;  // Invariant: equals the total size of batches_.
};

}  // namespace rutile::raft
