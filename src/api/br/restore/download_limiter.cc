#include "api/br/restore/download_limiter.h"

#include <fmt/core.h>

#include <algorithm>

namespace rutile::br {

Status DownloadLimiter::SetLimit(const std::string& task, std::uint64_t bytes_per_second,
                                 std::uint64_t ttl_seconds, Instant now) {
  Advance(now);  // Expired limits make room.
  if (bytes_per_second == 0) {
    limits_.erase(task);
    Advance(now);
    return {};
  }
  if (task.size() > kMaxTaskIdBytes) {
    return Status(Code::kInvalidArgument,
                  fmt::format("a task id may have at most {} bytes", kMaxTaskIdBytes));
  }
  if (ttl_seconds == 0 && !task.empty()) {
    return Status(Code::kInvalidArgument, "a speed limit with a task id needs a TTL");
  }
  if (limits_.size() >= kMaxTasks && !limits_.contains(task)) {
    return Status(
        Code::kResourceExhausted,
        fmt::format("{} tasks already have a speed limit; wait for one to end", kMaxTasks));
  }
  Limit limit{.bytes_per_second = bytes_per_second};
  if (ttl_seconds != 0) {
    const std::uint64_t seconds = std::min<std::uint64_t>(ttl_seconds, INT32_MAX);
    limit.expires = now + Seconds(static_cast<std::int64_t>(seconds));
  }
  limits_[task] = limit;
  Advance(now);
  return {};
}

void DownloadLimiter::Charge(std::uint64_t bytes, Instant now) {
  if (Advance(now)) bucket_.Take(static_cast<double>(bytes));
}

Duration DownloadLimiter::Delay(Instant now) {
  return Advance(now) ? bucket_.TimeFor(0) : Duration::zero();
}

bool DownloadLimiter::Advance(Instant now) {
  std::erase_if(limits_, [now](const auto& entry) {
    return entry.second.expires && *entry.second.expires <= now;
  });
  double rate = 0;
  for (const auto& [task, limit] : limits_) {
    const auto own = static_cast<double>(limit.bytes_per_second);
    if (rate == 0 || own < rate) rate = own;
  }
  if (rate == 0) bucket_ = TokenBucket(Duration::zero());  // The debt ends with the last limit.
  bucket_.Refill(now, rate);
  return rate > 0;
}

}  // namespace rutile::br
