#include "store/disk/disk_guard.h"

#include <fmt/core.h>

#include <string>
#include <utility>

namespace rutile::store {
namespace {

std::uint64_t BytesToResume(std::uint64_t reserve) { return reserve + reserve / 4; }

// Compares with hysteresis: if the free space was already too low, the threshold is 25% higher.
bool IsBelow(std::uint64_t free, std::uint64_t reserve, bool was_below) {
  return free < (was_below ? BytesToResume(reserve) : reserve);
}

std::string DescribeFreeSpace(std::uint64_t bytes) {
  return fmt::format("{} bytes are free, ", bytes);
}

}  // namespace

bool DiskGuard::Observe(const Result<std::uint64_t>& free_bytes, const Status& log_space) {
  const Level before = level();
  written_bytes_.store(0, std::memory_order_relaxed);
  Level now = Level::kNormal;
  std::string reason;
  knows_free_bytes_.store(free_bytes.ok(), std::memory_order_relaxed);
  if (free_bytes.ok()) {
    const std::uint64_t free = free_bytes.value();
    free_bytes_.store(free, std::memory_order_relaxed);
    if (IsBelow(free, hard_reserve_bytes_, before == Level::kFull)) {
      now = Level::kFull;
      reason = fmt::format(
          "the disk is full: {}{} are reserved for the node's own writes (see option "
          "disk-reserve-bytes)",
          DescribeFreeSpace(free), hard_reserve_bytes_);
    } else if (IsBelow(free, reserve_bytes_, before != Level::kNormal)) {
      now = Level::kAlmostFull;
      reason = fmt::format(
          "the disk is almost full: {}{} are kept in reserve (option disk-reserve-bytes)",
          DescribeFreeSpace(free), reserve_bytes_);
    }
  }
  if (now != Level::kNormal) {
    reason +=
        fmt::format("; delete data or add space until {} are free", BytesToResume(reserve_bytes_));
  }
  if (!log_space.ok()) {
    now = std::max(now, Level::kAlmostFull);
    reason += fmt::format("{}Raft log: {}", reason.empty() ? "" : "; ", log_space.message());
  }
  {
    MutexLock lock(mutex_);
    reason_ = std::move(reason);
  }
  level_.store(now, std::memory_order_relaxed);
  return now != before;
}

bool DiskGuard::HasSpaceFor(std::uint64_t bytes) const {
  if (reserve_bytes_ == 0 || !knows_free_bytes_.load(std::memory_order_relaxed)) return true;
  const std::uint64_t written = written_bytes_.load(std::memory_order_relaxed);
  return free_bytes() >= reserve_bytes_ + written + bytes;
}

std::string DiskGuard::reason() const {
  MutexLock lock(mutex_);
  return reason_;
}

}  // namespace rutile::store
