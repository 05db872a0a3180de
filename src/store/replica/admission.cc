#include "store/replica/admission.h"

#include <fmt/core.h>

#include <utility>

namespace rutile::store {
namespace {

std::string LimitSuffix(std::size_t limit) { return fmt::format(" (the limit is {})", limit); }

// Charges `amount` to `quota` if the limit for `priority` allows it. Otherwise it sets `reason`
// from `message`.
std::optional<QuotaCharge> TryCharge(MemoryQuota& quota, std::size_t amount,
                                     admission::Level priority, const char* message,
                                     std::string* reason) {
  const std::size_t limit = LimitFor(priority, quota.limit_bytes());
  std::optional<QuotaCharge> charge = QuotaCharge::Try(quota, amount, limit);
  if (!charge) {
    *reason = message;
    if (priority < admission::Level::kMedium) *reason += " for a low-priority request";
    *reason += LimitSuffix(limit);
  }
  return charge;
}

}  // namespace

std::optional<AdmissionPermit> Admission::AdmitWrite(std::size_t bytes, admission::Level priority,
                                                     std::string* reason) {
  std::optional<QuotaCharge> count =
      TryCharge(writes_, 1, priority, "too many writes wait in the region", reason);
  if (!count) return std::nullopt;
  std::optional<QuotaCharge> byte_charge = TryCharge(
      write_bytes_, bytes, priority, "writes of too many bytes wait in the region", reason);
  if (!byte_charge) return std::nullopt;
  AdmissionPermit admitted{.count = std::move(*count), .bytes = std::move(*byte_charge)};
  if (log_memory_ == nullptr) return admitted;
  std::optional<QuotaCharge> reserved = log_memory_->TryReserve(bytes);
  if (!reserved) {
    *reason = fmt::format(
        "the log's memory on this node is full: {} bytes of writes wait for the disk, for other "
        "nodes or to be applied{}",
        log_memory_->used_bytes(), LimitSuffix(log_memory_->limit_bytes()));
    return std::nullopt;
  }
  admitted.log_memory = std::move(*reserved);
  return admitted;
}

std::optional<AdmissionPermit> Admission::AdmitRead(admission::Level priority,
                                                    std::string* reason) {
  std::optional<QuotaCharge> count =
      TryCharge(reads_, 1, priority, "too many reads wait in the region", reason);
  if (!count) return std::nullopt;
  return AdmissionPermit{.count = std::move(*count)};
}

}  // namespace rutile::store
