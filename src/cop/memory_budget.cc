#include "cop/memory_budget.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>

namespace rutile::cop {

bool MemoryBudget::Acquire(std::size_t bytes) {
  constexpr std::size_t kMinStepBytes = std::size_t{32} << 10;
  if (bytes > max_bytes_ - used_bytes_) {
    rejection_ = Rejection::kTooLarge;
    return false;
  }
  const std::size_t missing = used_bytes_ + bytes - acquired_bytes_;
  const std::size_t step = std::min(std::max(missing, kMinStepBytes), max_bytes_ - acquired_bytes_);
  for (std::size_t i = 0; i < quotas_.size(); ++i) {
    if (quotas_[i]->TryAcquire(step)) continue;
    while (i > 0) quotas_[--i]->Release(step);
    rejection_ = Rejection::kBusy;
    return false;
  }
  acquired_bytes_ += step;
  return true;
}

void MemoryBudget::Trim() {
  const std::size_t unused = acquired_bytes_ - used_bytes_;
  if (unused == 0) return;
  for (const auto& quota : quotas_) quota->Release(unused);
  acquired_bytes_ = used_bytes_;
}

bool MemoryBudget::IsTight() const {
  return used_bytes_ > max_bytes_ / 2 || std::ranges::any_of(quotas_, [](const auto& quota) {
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
                  "fewer rows or columns, or raise the node's query-memory-bytes",
                  max_bytes_ >> 20));
}

}  // namespace rutile::cop
