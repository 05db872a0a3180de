#include "store/log/log_memory.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/probe.h"
#include "base/log_slice.h"

namespace rutile::store {
namespace {

constexpr Duration kMaxWriteDelay = Milliseconds(100);

// A payload with its charge. It keeps the quota alive until the charge is returned.
struct ChargedPayload {
  ChargedPayload(std::shared_ptr<MemoryQuota> owner, QuotaCharge charged, std::string bytes)
      : quota(std::move(owner)), charge(std::move(charged)), data(std::move(bytes)) {}

  const std::shared_ptr<MemoryQuota> quota;
  const QuotaCharge charge;
  const std::string data;
};

Bytes BytesOf(std::shared_ptr<const ChargedPayload> charged) {
  const std::string_view data = charged->data;
  return Bytes(std::move(charged), data);
}

}  // namespace

LogMemory::LogMemory(std::size_t limit_bytes)
    : quota_(std::make_shared<MemoryQuota>(std::max<std::size_t>(1, limit_bytes))) {}

std::optional<QuotaCharge> LogMemory::TryReserve(std::size_t payload_bytes) {
  const std::size_t bytes = Entry::kOverheadBytes + payload_bytes;
  std::optional<QuotaCharge> charge = QuotaCharge::Try(*quota_, bytes);
  if (charge) {
    RecordCharge(bytes);
    return charge;
  }
  rejected_.fetch_add(1, std::memory_order_relaxed);
  std::size_t largest = largest_rejected_.load(std::memory_order_relaxed);
  while (largest < bytes && !largest_rejected_.compare_exchange_weak(largest, bytes)) {
  }
  RequestEviction();
  return std::nullopt;
}

Bytes LogMemory::Adopt(std::string payload, QuotaCharge reserved) {
  if (reserved.bytes() == 0) {
    const std::size_t bytes = Entry::kOverheadBytes + payload.size();
    reserved = QuotaCharge::Force(*quota_, bytes);
    RecordCharge(bytes);
  }
  return BytesOf(std::make_shared<ChargedPayload>(quota_, std::move(reserved), std::move(payload)));
}

Bytes LogMemory::Copy(std::string_view shared, std::size_t entries) {
  const std::size_t bytes = shared.size() + entries * Entry::kOverheadBytes;
  QuotaCharge charge = QuotaCharge::Force(*quota_, bytes);
  RecordCharge(bytes);
  return BytesOf(std::make_shared<ChargedPayload>(quota_, std::move(charge), std::string(shared)));
}

void LogMemory::RecordCharge(std::size_t bytes) {
  age_.fetch_add(bytes, std::memory_order_relaxed);
  if (!needs_eviction()) return;
  if (!scarce() && used_bytes() > scarce_threshold_bytes()) {
    RUTILE_SOMETIMES(true, "store: log memory is scarce");
    scarce_.store(true, std::memory_order_relaxed);
  }
  RequestEviction();
}

void LogMemory::RequestEviction() {
  if (evicting_.exchange(true)) return;
  if (on_pressure_) on_pressure_();
}

bool LogMemory::needs_eviction() const {
  const std::size_t limit = limit_bytes();
  const std::size_t largest = std::min(limit, largest_rejected_.load(std::memory_order_relaxed));
  return used_bytes() > std::min(limit / 4 * 3, limit - largest);
}

Duration LogMemory::WriteDelay() const {
  const std::size_t used = std::min(used_bytes(), limit_bytes());
  const std::size_t threshold = scarce_threshold_bytes();
  if (used <= threshold) return {};
  const double fraction =
      static_cast<double>(used - threshold) / static_cast<double>(limit_bytes() - threshold);
  return std::chrono::duration_cast<Duration>(kMaxWriteDelay * fraction);
}

std::uint64_t LogMemory::eviction_age() const {
  const std::uint64_t now = age();
  return now - std::min<std::uint64_t>(now, limit_bytes() / 2);
}

void LogMemory::RecordEvicted(std::size_t entry_bytes) {
  evicted_.fetch_add(entry_bytes, std::memory_order_relaxed);
}

void LogMemory::EndEviction() {
  largest_rejected_.store(0, std::memory_order_relaxed);
  evicting_.store(false);
  scarce_.store(false, std::memory_order_relaxed);
  // Requests for eviction were ignored while this one was running, so check again.
  if (needs_eviction()) RequestEviction();
}

}  // namespace rutile::store
