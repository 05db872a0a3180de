#include "cop/memory_budget.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>

namespace rutile::cop {

bool MemoryBudget::Acquire(std::size_t bytes) {
  constexpr std::size_t kMinStepBytes = std::size_t{32} << 10;
  const auto fits = [&](std::size_t max) {
    return used_bytes_ <= max && bytes <= max - used_bytes_;
  };
  const std::size_t limit = fits(share_bytes_) ? share_bytes_ : Limit();
  if (!fits(limit)) {
    rejection_ = Rejection::kTooLarge;
    return false;
  }
  const std::size_t missing = used_bytes_ + bytes - acquired_bytes_;
  const std::size_t step = std::min(std::max(missing, kMinStepBytes), limit - acquired_bytes_);
  if (!AcquireFromQuotas(step)) {
    rejection_ = Rejection::kBusy;
    return false;
  }
  acquired_bytes_ += step;
  return true;
}

bool MemoryBudget::AcquireFromQuotas(std::size_t bytes) {
  if (elastic_) return elastic_->TryGrow(bytes);
  for (std::size_t i = 0; i < quotas_.size(); ++i) {
    if (quotas_[i]->TryAcquire(bytes)) continue;
    while (i > 0) quotas_[--i]->Release(bytes);
    return false;
  }
  return true;
}

std::size_t MemoryBudget::Limit() const {
  return std::min(max_bytes_, share_bytes_ + (elastic_ ? elastic_->MaxBorrowedBytes() : 0));
}

void MemoryBudget::Trim() {
  const std::size_t unused = acquired_bytes_ - used_bytes_;
  if (unused == 0) return;
  if (elastic_) {
    elastic_->Shrink(unused);
  } else {
    for (const auto& quota : quotas_) quota->Release(unused);
  }
  acquired_bytes_ = used_bytes_;
}

bool MemoryBudget::IsTight() const {
  return used_bytes_ > share_bytes_ / 2 || std::ranges::any_of(quotas_, [](const auto& quota) {
           return quota->used_bytes() > quota->limit_bytes() / 2;
         });
}

Status MemoryBudget::status() const {
  if (!has_failed()) return {};
  if (is_busy()) {
    return Status(Code::kResourceExhausted,
                  "other queries hold the coprocessor's memory; retry, or raise the node's "
                  "query-memory-bytes");
  }
  return Status(
      Code::kResourceExhausted,
      fmt::format("the query needs more than {} MiB of coprocessor memory for one region; select "
                  "fewer rows or columns, lower the sample rate of ANALYZE, or raise the node's "
                  "query-memory-bytes",
                  Limit() >> 20));
}

}  // namespace rutile::cop
