#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "base/small_mutex.h"

namespace rutile::store {

// Caches a region's metadata (safe point and flashback state), which readers would otherwise look
// up in every engine snapshot although it rarely changes.
//
// It works like a seqlock. A writer makes the version odd before its engine write and even
// afterwards. If a reader sees the same even version before and after taking a snapshot, the
// snapshot has the metadata of that version.
//
// Thread-safe, with one writer at a time.
class RegionMetadataCache {
 public:
  // The writer calls these before and after an engine write that changes the metadata.
  void BeginChange() { ++version_; }
  void EndChange() { ++version_; }

  // A reader calls version() before and after taking its snapshot, and passes both results to
  // IsStable().
  std::uint64_t version() const { return version_.load(); }
  static bool IsStable(std::uint64_t before, std::uint64_t after) {
    return before == after && before % 2 == 0;
  }

  // Returns the metadata that is cached for `version`, or null. Its type is known only to the
  // callers.
  std::shared_ptr<const void> Find(std::uint64_t version) const {
    SmallMutexLock lock(mutex_);
    return cached_version_ == version ? cached_ : nullptr;
  }
  // Caches the metadata that was read from a snapshot of `version`.
  void Remember(std::uint64_t version, std::shared_ptr<const void> metadata) {
    SmallMutexLock lock(mutex_);
    cached_version_ = version;
    cached_ = std::move(metadata);
  }

 private:
  std::atomic<std::uint64_t> version_ = 0;
  mutable SmallMutex mutex_;
  std::optional<std::uint64_t> cached_version_ GUARDED_BY(mutex_) = {};
  std::shared_ptr<const void> cached_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
