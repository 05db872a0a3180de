#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/mutex.h"

namespace rutile::client {

// What the clients of one connection have learned about their cluster. They share it, so one that
// starts later neither depends on the original endpoints nor accepts another cluster there.
// Thread-safe.
class KnownCluster {
 public:
  std::uint64_t id() const { return id_; }  // It is zero until it is known.
  // Returns whether `id` is this cluster's. The first one is, and never changes.
  bool Accept(std::uint64_t id) {
    std::uint64_t known = 0;
    return id_.compare_exchange_strong(known, id) || known == id;
  }

  std::vector<std::string> members() const {
    MutexLock lock(mutex_);
    return members_;
  }
  void SetMembers(std::vector<std::string> members) {
    MutexLock lock(mutex_);
    members_ = std::move(members);
  }

 private:
  std::atomic<std::uint64_t> id_ = 0;
  mutable Mutex mutex_;
  std::vector<std::string> members_ GUARDED_BY(mutex_);
};

}  // namespace rutile::client
