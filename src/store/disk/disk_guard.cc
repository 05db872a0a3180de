#include "store/disk/disk_guard.h"

#include <fmt/core.h>

#include <string>
#include <utility>

namespace rutile::store {
namespace {

// `before`: whether there was too little before.
bool IsBelow(std::uint64_t free, std::uint64_t reserve, bool before) {
  return free < (before ? reserve + reserve / 4 : reserve);
}

std::string Free(std::uint64_t bytes) { return fmt::format("{} bytes are free, ", bytes); }

}  // namespace

bool DiskGuard::Observe(const Result<std::uint64_t>& free_bytes, const Status& log_space) {
  const Level before = level();
  spent_.store(0, std::memory_order_relaxed);
  Level now = Level::kRoom;
  std::string reason;
  knows_free_bytes_.store(free_bytes.ok(), std::memory_order_relaxed);
  if (free_bytes.ok()) {
    const std::uint64_t free = free_bytes.value();
    free_bytes_.store(free, std::memory_order_relaxed);
    if (IsBelow(free, last_reserve_bytes_, before == Level::kFull)) {
      now = Level::kFull;
      reason = fmt::format(
          "the disk is full: {}{} are kept for what the node has to write by itself (see option "
          "disk-reserve-bytes)",
          Free(free), last_reserve_bytes_);
    } else if (IsBelow(free, reserve_bytes_, before != Level::kRoom)) {
      now = Level::kAlmostFull;
      reason = fmt::format(
          "the disk is almost full: {}{} are kept in reserve (option disk-reserve-bytes)",
          Free(free), reserve_bytes_);
    }
  }
  if (now == Level::kRoom && !log_space.ok()) {
    now = Level::kAlmostFull;
    reason = "the log: " + std::string(log_space.message());
  }
  {
    MutexLock lock(mutex_);
    reason_ = std::move(reason);
  }
  level_.store(now, std::memory_order_relaxed);
  return now != before;
}

bool DiskGuard::HasRoomFor(std::uint64_t bytes) const {
  if (reserve_bytes_ == 0 || !knows_free_bytes_.load(std::memory_order_relaxed)) return true;
  const std::uint64_t spent = spent_.load(std::memory_order_relaxed);
  return free_bytes() >= reserve_bytes_ + spent + bytes;
}

std::string DiskGuard::reason() const {
  MutexLock lock(mutex_);
  return reason_;
}

}  // namespace rutile::store
