#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <utility>

#include "base/quota.h"

namespace rutile::rpc {

// Accounts for the large requests of one connection, from their first byte until they are answered.
//
// All connections share one quota. While it is full, a connection may still hold its own share, so
// a client that floods the node is rejected before the others are. At twice the quota, all clients
// are rejected.
//
// Thread-safe. A Charge is used by one thread at a time.
class RequestMemory {
 public:
  // Requests up to this size are not counted and never rejected.
  static constexpr std::size_t kFreeBytes = std::size_t{16} << 10;

  RequestMemory(std::shared_ptr<MemoryQuota> node, std::size_t share_bytes)
      : node_(std::move(node)), share_bytes_(share_bytes) {}

  // The memory of one request. It is released on destruction.
  class Charge {
   public:
    explicit Charge(std::shared_ptr<RequestMemory> memory) : memory_(std::move(memory)) {}
    Charge(const Charge&) = delete;
    Charge& operator=(const Charge&) = delete;
    ~Charge() { Resize(0); }

    // Sets the size of the request. Returns false, and changes nothing, if it may not grow that
    // much. Raft traffic is `essential`: only its own connection's share limits it.
    bool Resize(std::size_t bytes, bool essential = false) {
      if (bytes <= kFreeBytes) bytes = 0;
      if (bytes > bytes_ && !memory_->Acquire(bytes - bytes_, essential)) return false;
      if (bytes < bytes_) memory_->Release(bytes_ - bytes);
      bytes_ = bytes;
      return true;
    }

   private:
    const std::shared_ptr<RequestMemory> memory_;
    std::size_t bytes_ = 0;
  };

 private:
  bool Acquire(std::size_t bytes, bool essential) {
    const bool is_within_share = held_bytes_.load() + bytes <= share_bytes_;
    if (is_within_share && essential) {
      node_->Acquire(bytes);
    } else if (!node_->TryAcquire(bytes, node_->limit_bytes() * (is_within_share ? 2 : 1))) {
      return false;
    }
    held_bytes_ += bytes;
    return true;
  }
  void Release(std::size_t bytes) {
    held_bytes_ -= bytes;
    node_->Release(bytes);
  }

  const std::shared_ptr<MemoryQuota> node_;
  const std::size_t share_bytes_;
  std::atomic<std::size_t> held_bytes_ = 0;
};

}  // namespace rutile::rpc
