#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/idle_memory.h"
#include "base/quota.h"
#include "base/status.h"

namespace rutile::cop {

// Limits the memory of one query. Every component of a query reserves memory here before it
// allocates.
//
// The budget takes its bytes, in increments, from quotas that it shares with other queries, so most
// reservations only compare two numbers. The first rejection is final: all later reservations fail
// too, and status() says why. A budget may also borrow idle memory once its quota is full.
//
// Not thread-safe: one thread uses it at a time.
class MemoryBudget {
 public:
  using Quotas = std::vector<std::shared_ptr<MemoryQuota>>;

  // REQUIRES: no quota has a lower limit than `max_bytes`.
  explicit MemoryBudget(std::size_t max_bytes, Quotas quotas = {})
      : share_bytes_(max_bytes), max_bytes_(max_bytes), quotas_(std::move(quotas)) {}
  // The query may use `share_bytes` plus what `idle` can lend, but at most `max_bytes`. `idle` may
  // be null. REQUIRES: `share_bytes` exceeds neither `max_bytes` nor the limit of `quota`.
  MemoryBudget(std::size_t share_bytes, std::size_t max_bytes,
               const std::shared_ptr<MemoryQuota>& quota, IdleMemory* idle)
      : share_bytes_(share_bytes),
        max_bytes_(max_bytes),
        quotas_{quota},
        elastic_(std::in_place, *quota, idle) {}
  MemoryBudget(const MemoryBudget&) = delete;
  MemoryBudget& operator=(const MemoryBudget&) = delete;
  // REQUIRES: all its reservations are destroyed.
  ~MemoryBudget() { Trim(); }

  // Returns what the query may use without borrowing. Its batches and pages are sized by this.
  std::size_t share_bytes() const { return share_bytes_; }
  std::size_t used_bytes() const { return used_bytes_; }
  // Returns the bytes that no reservation holds to the quotas.
  void Trim();
  // Returns whether the query or one of its quotas has used more than half of its limit. A query
  // that can emit results early should then do so.
  bool IsTight() const;

  bool has_failed() const { return rejection_ != Rejection::kNone; }
  // Returns whether the rejection was due to other queries, so that a retry may succeed.
  bool is_busy() const { return rejection_ == Rejection::kBusy; }
  // Returns kResourceExhausted after a rejection.
  Status status() const;

 private:
  friend class Reservation;
  enum class Rejection : std::uint8_t { kNone, kTooLarge, kBusy };

  bool Reserve(std::size_t bytes) {
    if (has_failed() || (bytes > acquired_bytes_ - used_bytes_ && !Acquire(bytes))) return false;
    used_bytes_ += bytes;
    return true;
  }
  // Takes enough from the quotas for a reservation of `bytes`.
  bool Acquire(std::size_t bytes);
  bool AcquireFromQuotas(std::size_t bytes);
  // Returns the most that the query could use on an idle node.
  std::size_t Limit() const;

  const std::size_t share_bytes_;
  const std::size_t max_bytes_;
  const Quotas quotas_;
  std::optional<ElasticCharge> elastic_;  // If it is set, it holds the bytes of the only quota.
  // Invariant: used_bytes_ <= acquired_bytes_ <= max_bytes_.
  std::size_t used_bytes_ = 0;
  std::size_t acquired_bytes_ = 0;
  Rejection rejection_ = Rejection::kNone;
};

// Holds bytes of a budget until it is destroyed. The budget must outlive it. A method that returns
// false was rejected and has changed nothing; its caller must not allocate.
class Reservation {
 public:
  explicit Reservation(MemoryBudget& budget) : budget_(&budget) {}
  Reservation(Reservation&& other) noexcept
      : budget_(other.budget_), bytes_(std::exchange(other.bytes_, 0)) {}
  Reservation& operator=(Reservation&& other) noexcept {
    if (this == &other) return *this;
    Reset();
    budget_ = other.budget_;
    bytes_ = std::exchange(other.bytes_, 0);
    return *this;
  }
  ~Reservation() { Reset(); }

  MemoryBudget& budget() const { return *budget_; }
  std::size_t bytes() const { return bytes_; }

  bool Grow(std::size_t bytes) {
    if (!budget_->Reserve(bytes)) return false;
    bytes_ += bytes;
    return true;
  }
  // Holds at least `bytes` afterwards.
  bool GrowTo(std::size_t bytes) { return bytes <= bytes_ || Grow(bytes - bytes_); }
  // REQUIRES: it holds that many bytes.
  void Shrink(std::size_t bytes) {
    bytes_ -= bytes;
    budget_->used_bytes_ -= bytes;
  }
  void Reset() { Shrink(bytes_); }

 private:
  MemoryBudget* budget_;
  std::size_t bytes_ = 0;
};

}  // namespace rutile::cop
