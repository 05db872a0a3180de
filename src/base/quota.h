#pragma once

#include <atomic>
#include <cstddef>
#include <optional>
#include <utility>

#include "base/check.h"

namespace rutile {

// Limits the memory that a component may hold. Every acquired byte must be released before the
// quota is destroyed.
//
// Thread-safe. It never blocks, so the caller decides whether a full quota means rejecting,
// throttling or waiting.
class MemoryQuota {
 public:
  explicit MemoryQuota(std::size_t limit_bytes) : limit_bytes_(limit_bytes) {}
  ~MemoryQuota() { RUTILE_CHECK(used_bytes() == 0, "bytes were never released"); }
  MemoryQuota(const MemoryQuota&) = delete;
  MemoryQuota& operator=(const MemoryQuota&) = delete;

  // Acquires all of `bytes`, or returns false and acquires nothing. An unused quota grants one
  // request of any size, because a request larger than the limit could otherwise never be served.
  bool TryAcquire(std::size_t bytes) { return TryAcquire(bytes, limit_bytes()); }
  // Acquires all of `bytes` or nothing, checking against `limit` instead of the quota's own limit.
  bool TryAcquire(std::size_t bytes, std::size_t limit) {
    std::size_t used = used_bytes_.load(std::memory_order_relaxed);
    do {
      if (used != 0 && (used >= limit || bytes > limit - used)) return false;
    } while (!used_bytes_.compare_exchange_weak(used, used + bytes, std::memory_order_relaxed));
    return true;
  }
  // Acquires `bytes` even if that exceeds the limit. Use it for memory that is already allocated.
  void Acquire(std::size_t bytes) { used_bytes_.fetch_add(bytes, std::memory_order_relaxed); }
  // Requires that at least `bytes` are acquired.
  void Release(std::size_t bytes) {
    const std::size_t before = used_bytes_.fetch_sub(bytes, std::memory_order_relaxed);
    RUTILE_CHECK(before >= bytes, "more was released than acquired");
  }

  std::size_t used_bytes() const { return used_bytes_.load(std::memory_order_relaxed); }
  std::size_t limit_bytes() const { return limit_bytes_.load(std::memory_order_relaxed); }
  // The new limit applies only to later acquisitions.
  void set_limit_bytes(std::size_t limit) { limit_bytes_.store(limit, std::memory_order_relaxed); }

 private:
  std::atomic<std::size_t> limit_bytes_;
  std::atomic<std::size_t> used_bytes_ = 0;
};

// Owns bytes of a MemoryQuota and releases them on destruction. The quota must outlive it. A
// default-constructed or moved-from charge is valid and holds nothing. Not thread-safe.
class QuotaCharge {
 public:
  QuotaCharge() = default;
  // Returns nullopt if the quota is full. See MemoryQuota::TryAcquire().
  static std::optional<QuotaCharge> Try(MemoryQuota& quota, std::size_t bytes) {
    return Try(quota, bytes, quota.limit_bytes());
  }
  static std::optional<QuotaCharge> Try(MemoryQuota& quota, std::size_t bytes, std::size_t limit) {
    if (!quota.TryAcquire(bytes, limit)) return std::nullopt;
    return QuotaCharge(&quota, bytes);
  }
  // Charges `bytes` even if that exceeds the limit.
  static QuotaCharge Force(MemoryQuota& quota, std::size_t bytes) {
    quota.Acquire(bytes);
    return QuotaCharge(&quota, bytes);
  }
  QuotaCharge(QuotaCharge&& other) noexcept
      : quota_(std::exchange(other.quota_, nullptr)), bytes_(std::exchange(other.bytes_, 0)) {}
  QuotaCharge& operator=(QuotaCharge&& other) noexcept {
    if (this == &other) return *this;
    Reset();
    quota_ = std::exchange(other.quota_, nullptr);
    bytes_ = std::exchange(other.bytes_, 0);
    return *this;
  }
  ~QuotaCharge() { Reset(); }

  std::size_t bytes() const { return bytes_; }
  // Adds `bytes` to the charge. If it already holds bytes, they must be of the same `quota`.
  // Returns false, and changes nothing, if the quota is full.
  bool TryGrow(MemoryQuota& quota, std::size_t bytes) {
    RUTILE_CHECK(quota_ == nullptr || quota_ == &quota, "a charge cannot span two quotas");
    if (bytes == 0) return true;
    if (!quota.TryAcquire(bytes)) return false;
    quota_ = &quota;
    bytes_ += bytes;
    return true;
  }
  // Releases the bytes now.
  void Reset() {
    if (quota_ != nullptr) quota_->Release(bytes_);
    quota_ = nullptr;
    bytes_ = 0;
  }

 private:
  QuotaCharge(MemoryQuota* quota, std::size_t bytes) : quota_(quota), bytes_(bytes) {}

  MemoryQuota* quota_ = nullptr;
  std::size_t bytes_ = 0;
};

}  // namespace rutile
