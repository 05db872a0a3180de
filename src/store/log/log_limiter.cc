#include "store/log/log_limiter.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// The time that replicas get to compact their logs and make that durable.
constexpr Duration kLogReleaseTime = Milliseconds(50);

// A write counts as at least 64 bytes and adds at most one extent, so the index can overshoot by a
// fifth of its limit.
std::uint64_t BytesPerLogCheck(const wal::Options& options) {
  return std::min(
      {options.segment_bytes / 4, options.max_index_bytes / 8, options.max_region_bytes / 8});
}

}  // namespace

LogLimiter::LogLimiter(Deps deps)
    : deps_(std::move(deps)), bytes_per_check_(BytesPerLogCheck(deps_.logs.options())) {}

void LogLimiter::OnWritten(std::size_t bytes) {
  unchecked_bytes_ += bytes;
  if (unchecked_bytes_ < bytes_per_check_ || is_check_posted_.exchange(true)) return;
  deps_.executor.Post([this] {
    unchecked_bytes_ = 0;
    is_check_posted_ = false;
    Check();
  });
}

void LogLimiter::Check() {
  if (is_flush_scheduled_ || !ReleaseExcess()) return;
  is_flush_scheduled_ = true;
  deps_.executor.PostAfter(kLogReleaseTime, [this] { FlushIfStillExceeded(); });
}

bool LogLimiter::ReleaseExcess() const {
  const std::map<RegionId, Index> pinning = deps_.logs.PinningRegions();
  const std::map<RegionId, Index> oversized = deps_.logs.OversizedRegions();
  RUTILE_SOMETIMES(!oversized.empty(), "store: the log of one region exceeds its limit");
  for (const auto& [region, index] : pinning) deps_.release(region, index);
  for (const auto& [region, index] : oversized) deps_.release(region, index);
  return !pinning.empty() || !oversized.empty();
}

void LogLimiter::FlushIfStillExceeded() {
  is_flush_scheduled_ = false;
  if (deps_.logs.PinningRegions().empty() && deps_.logs.OversizedRegions().empty()) return;
  RUTILE_SOMETIMES(true, "store: the engine is flushed so that the log can be compacted");
  if (Status status = deps_.engine.Flush(); !status.ok()) {
    return deps_.on_failure(std::move(status).WithContext("flush of the key-value engine"));
  }
  ReleaseExcess();
}

}  // namespace rutile::store
