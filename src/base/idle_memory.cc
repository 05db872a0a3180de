#include "base/idle_memory.h"

#include <algorithm>

namespace rutile {
namespace {

// Loans are taken in steps of this size, so that the cache is rarely resized.
constexpr std::size_t kLoanStepBytes = std::size_t{1} << 20;

std::size_t ExcessOver(std::size_t limit, std::size_t bytes) {
  return bytes - std::min(bytes, limit);
}

std::size_t LendingLimit(const MemoryQuota& quota) { return quota.limit_bytes() / 4 * 3; }

// Acquires as much of `bytes` as fits below `limit`, and returns that amount.
std::size_t AcquireUpTo(MemoryQuota& quota, std::size_t bytes, std::size_t limit) {
  while (true) {
    const std::size_t part = std::min(bytes, ExcessOver(quota.used_bytes(), limit));
    if (part == 0 || quota.TryAcquire(part, limit)) return part;
  }
}

}  // namespace

IdleMemory::~IdleMemory() {
  const MutexLock lock(mutex_);
  for (const Lender& lender : lenders_) lender.quota->Release(lender.lent_bytes);
}

void IdleMemory::AddLender(std::shared_ptr<MemoryQuota> quota) {
  const MutexLock lock(mutex_);
  // A start that is repeated leaves quotas behind, which must not count twice.
  std::erase_if(lenders_, [](const Lender& lender) {
    return lender.quota.use_count() == 1 && lender.lent_bytes == 0;
  });
  lenders_.push_back({.quota = std::move(quota)});
}

void IdleMemory::AddDebtor(std::shared_ptr<const MemoryQuota> quota, std::size_t budget_bytes) {
  const MutexLock lock(mutex_);
  debtors_.push_back({.quota = std::move(quota), .budget_bytes = budget_bytes});
}

void IdleMemory::SetCacheBytes(std::size_t bytes) {
  const MutexLock lock(mutex_);
  cache_bytes_ = bytes;
  resize_cache_(ExcessOver(cache_lent_bytes_, cache_bytes_));
}

std::size_t IdleMemory::CapacityFor(const MemoryQuota& own) const {
  const MutexLock lock(mutex_);
  std::size_t bytes = cache_bytes_ / 2;
  for (const Lender& lender : lenders_) {
    if (lender.quota.get() != &own) bytes += LendingLimit(*lender.quota);
  }
  return bytes;
}

bool IdleMemory::Borrow(std::size_t bytes) {
  const MutexLock lock(mutex_);
  const std::size_t cache_lent_before = cache_lent_bytes_;
  const bool is_covered = Cover(bytes);
  if (is_covered) {
    borrowed_bytes_ += bytes;
  } else {
    Cover(0);
  }
  UpdateCache(cache_lent_before);
  return is_covered;
}

void IdleMemory::Repay(std::size_t bytes) {
  const MutexLock lock(mutex_);
  RUTILE_CHECK(bytes <= borrowed_bytes_, "more was repaid than borrowed");
  const std::size_t cache_lent_before = cache_lent_bytes_;
  borrowed_bytes_ -= bytes;
  Cover(0);
  UpdateCache(cache_lent_before);
}

bool IdleMemory::Cover(std::size_t extra_bytes) {
  std::size_t needed = borrowed_bytes_ + extra_bytes;
  for (const Debtor& debtor : debtors_) {
    needed += ExcessOver(debtor.budget_bytes, debtor.quota->used_bytes());
  }
  const std::size_t wanted = (needed + kLoanStepBytes - 1) / kLoanStepBytes * kLoanStepBytes;
  // The cache lends last and is repaid first, because its memory is of use even on an idle node.
  std::size_t missing = wanted;
  for (Lender& lender : lenders_) {
    const std::size_t surplus = ExcessOver(missing, lender.lent_bytes);
    lender.quota->Release(surplus);
    lender.lent_bytes -= surplus;
    missing -= lender.lent_bytes;
  }
  for (Lender& lender : lenders_) {
    const std::size_t part = AcquireUpTo(*lender.quota, missing, LendingLimit(*lender.quota));
    lender.lent_bytes += part;
    missing -= part;
  }
  cache_lent_bytes_ = std::min(missing, cache_bytes_ / 2);
  return missing - cache_lent_bytes_ <= wanted - needed;
}

void IdleMemory::UpdateCache(std::size_t lent_before) {
  if (cache_lent_bytes_ != lent_before) resize_cache_(cache_bytes_ - cache_lent_bytes_);
}

ElasticCharge& ElasticCharge::operator=(ElasticCharge&& other) noexcept {
  if (this == &other) return *this;
  Reset();
  quota_ = other.quota_;
  idle_ = other.idle_;
  copies_ = other.copies_;
  own_bytes_ = std::exchange(other.own_bytes_, 0);
  borrowed_bytes_ = std::exchange(other.borrowed_bytes_, 0);
  return *this;
}

std::size_t ElasticCharge::MaxBorrowedBytes() const {
  return idle_ == nullptr ? 0 : idle_->CapacityFor(*quota_) / copies_;
}

bool ElasticCharge::TryGrow(std::size_t bytes) {
  if (bytes == 0) return true;
  if (idle_ != nullptr) {
    const std::size_t own = AcquireUpTo(*quota_, bytes, quota_->limit_bytes());
    if (own == bytes || idle_->Borrow((bytes - own) * copies_)) {
      own_bytes_ += own;
      borrowed_bytes_ += bytes - own;
      return true;
    }
    quota_->Release(own);
    if (this->bytes() > 0) return false;
  }
  if (!quota_->TryAcquire(bytes)) return false;
  own_bytes_ += bytes;
  return true;
}

void ElasticCharge::Shrink(std::size_t bytes) {
  const std::size_t repaid = std::min(bytes, borrowed_bytes_);
  if (bytes > repaid) quota_->Release(bytes - repaid);
  own_bytes_ -= bytes - repaid;
  if (repaid > 0) idle_->Repay(repaid * copies_);
  borrowed_bytes_ -= repaid;
}

}  // namespace rutile
