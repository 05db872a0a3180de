#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/quota.h"

namespace rutile {

// Lends the unused parts of a node's memory budget to requests that do not fit into their own
// quota. See docs/operate/configuration.md.
//
// A loan is charged to the quotas of the lenders, which then admit that much less, and what they
// cannot provide shrinks the block cache. So the sum of all limits never grows. A lender is charged
// only up to three quarters of its limit, and the cache lends half of its size, so each of them
// keeps working during a loan.
//
// Thread-safe. Only requests that exceed their quota take its lock. It must outlive its borrowers.
class IdleMemory {
 public:
  // Sets the capacity of the cache. It runs under the lock, because the memory must be free before
  // any borrower uses it, and must not call this object.
  using ResizeCache = std::function<void(std::size_t bytes)>;

  IdleMemory(std::size_t cache_bytes, ResizeCache resize_cache)
      : resize_cache_(std::move(resize_cache)), cache_bytes_(cache_bytes) {}
  IdleMemory(const IdleMemory&) = delete;
  IdleMemory& operator=(const IdleMemory&) = delete;
  ~IdleMemory();

  // The owner of `quota` must reject what does not fit, because it is not told when a loan ends.
  void AddLender(std::shared_ptr<MemoryQuota> quota);
  // Adds a quota that can hold more than the `budget_bytes` that the budget has for it. A large
  // response ends up in such a quota until its client has read it, so the excess remains borrowed.
  void AddDebtor(std::shared_ptr<const MemoryQuota> quota, std::size_t budget_bytes);
  // Sets the size that the cache has without loans.
  void SetCacheBytes(std::size_t bytes);

  // Returns how much a user of the quota `own` could borrow on an idle node.
  std::size_t CapacityFor(const MemoryQuota& own) const;
  // Borrows all of `bytes`, or returns false and borrows nothing.
  bool Borrow(std::size_t bytes);
  // REQUIRES: that many bytes are borrowed.
  void Repay(std::size_t bytes);
  // Returns what the debtors no longer need. Call it periodically.
  void Settle() { Repay(0); }

 private:
  struct Lender {
    std::shared_ptr<MemoryQuota> quota = {};
    std::size_t lent_bytes = 0;
  };
  struct Debtor {
    std::shared_ptr<const MemoryQuota> quota = {};
    std::size_t budget_bytes = 0;
  };

  // Takes from the lenders, or returns to them, until they cover the loans, the debtors' excess and
  // `extra_bytes`. Returns false if they cannot. It does not resize the cache.
  bool Cover(std::size_t extra_bytes) REQUIRES(mutex_);
  // Resizes the cache if its loan differs from `lent_before`.
  void UpdateCache(std::size_t lent_before) REQUIRES(mutex_);

  const ResizeCache resize_cache_;
  mutable Mutex mutex_;
  std::vector<Lender> lenders_ GUARDED_BY(mutex_);
  std::vector<Debtor> debtors_ GUARDED_BY(mutex_);
  std::size_t cache_bytes_ GUARDED_BY(mutex_);
  std::size_t cache_lent_bytes_ GUARDED_BY(mutex_) = 0;
  std::size_t borrowed_bytes_ GUARDED_BY(mutex_) = 0;
};

// Like a QuotaCharge, but it borrows what its quota cannot provide. The quota and the IdleMemory
// must outlive it. Not thread-safe.
class ElasticCharge {
 public:
  ElasticCharge() = default;
  // Nothing is borrowed if `idle` is null. Each byte beyond the quota borrows `copies` bytes.
  ElasticCharge(MemoryQuota& quota, IdleMemory* idle, std::size_t copies = 1)
      : quota_(&quota), idle_(idle), copies_(copies) {}
  ElasticCharge(ElasticCharge&& other) noexcept { *this = std::move(other); }
  ElasticCharge& operator=(ElasticCharge&& other) noexcept;
  ~ElasticCharge() { Reset(); }

  std::size_t bytes() const { return own_bytes_ + borrowed_bytes_; }
  // Returns how many bytes it could hold beyond its quota on an idle node.
  std::size_t MaxBorrowedBytes() const;

  // Returns false, and changes nothing, if the bytes are not available. As with a QuotaCharge, an
  // unused quota grants a first request of any size. REQUIRES: it has a quota.
  bool TryGrow(std::size_t bytes);
  // Releases the borrowed bytes first. REQUIRES: it holds that many bytes.
  void Shrink(std::size_t bytes);
  void Reset() { Shrink(bytes()); }

 private:
  MemoryQuota* quota_ = nullptr;
  IdleMemory* idle_ = nullptr;
  std::size_t copies_ = 1;
  std::size_t own_bytes_ = 0;
  std::size_t borrowed_bytes_ = 0;
};

}  // namespace rutile
