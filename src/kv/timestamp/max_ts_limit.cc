#include "kv/timestamp/max_ts_limit.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <utility>

namespace rutile::kv {
namespace {

std::uint64_t TimestampDifference(Duration duration) {
  return static_cast<std::uint64_t>(ToMilliseconds(duration)) << mvcc::kLogicalBits;
}

}  // namespace

MaxTsLimit::MaxTsLimit(const Clock& clock, Executor& executor, TimestampSource source,
                       Options options)
    : clock_(clock),
      executor_(executor),
      source_(std::move(source)),
      options_(options),
      drift_(TimestampDifference(options.max_drift)),
      limit_(drift_) {}

bool MaxTsLimit::Allows(mvcc::Timestamp timestamp) {
  const std::uint64_t limit = limit_.load();
  if (timestamp.value() <= limit - drift_ / 2 || !source_) return true;
  if (timestamp.value() > limit) return false;
  StartRefresh();
  return true;
}

void MaxTsLimit::Verify(mvcc::Timestamp timestamp, Done done) {
  bool is_queued = false;
  {
    MutexLock lock(mutex_);
    is_queued = waiters_.size() < options_.max_waiters;
    if (is_queued) waiters_.push_back({.timestamp = timestamp, .done = std::exchange(done, {})});
  }
  if (is_queued) return StartRefresh();
  done(Status(Code::kUnavailable, fmt::format("too many requests wait for the timestamp oracle: {}",
                                              options_.max_waiters)));
}

bool MaxTsLimit::AllowsFromFollower(mvcc::Timestamp timestamp) {
  if (Allows(timestamp)) return true;
  StartRefresh();
  MutexLock lock(mutex_);
  return timestamp.value() <= EstimateLimit();
}

TimestampSource MaxTsLimit::ObservedSource() {
  if (!source_) return {};
  return [this](TimestampDone done) {
    source_([this, done = std::move(done)](Result<mvcc::Timestamp> fresh) mutable {
      if (fresh.ok()) Observe(fresh.value());
      // The source responds on threads that must not read the engine, such as the control thread.
      executor_.Post(
          [done = std::move(done), fresh = std::move(fresh)]() mutable { done(std::move(fresh)); });
    });
  };
}

void MaxTsLimit::Observe(mvcc::Timestamp fresh) {
  MutexLock lock(mutex_);
  if (fresh <= observed_) return;
  observed_ = fresh;
  observed_at_ = clock_.Now();
  RaiseLimit(fresh.value() + drift_);
}

std::uint64_t MaxTsLimit::EstimateLimit() const {
  if (observed_.IsZero()) return drift_;
  return observed_.value() + TimestampDifference(clock_.Now() - observed_at_) + drift_;
}

void MaxTsLimit::RaiseLimit(std::uint64_t limit) { limit_.store(std::max(limit_.load(), limit)); }

void MaxTsLimit::StartRefresh() {
  {
    MutexLock lock(mutex_);
    if (std::exchange(is_refreshing_, true)) return;
    for (Waiter& waiter : waiters_) waiter.precedes_refresh = true;
  }
  // The caller and the source may be on a region's thread, where waiting requests must not run.
  executor_.Post([this] {
    source_([this](Result<mvcc::Timestamp> fresh) {
      executor_.Post([this, fresh = std::move(fresh)] { OnRefreshed(fresh); });
    });
  });
}

void MaxTsLimit::OnRefreshed(const Result<mvcc::Timestamp>& fresh) {
  if (fresh.ok()) Observe(fresh.value());
  std::vector<Waiter> decided;
  bool has_undecided = false;
  {
    MutexLock lock(mutex_);
    if (!fresh.ok()) RaiseLimit(EstimateLimit());
    for (Waiter& waiter : std::exchange(waiters_, {})) {
      const bool is_decided = waiter.precedes_refresh || waiter.timestamp.value() <= limit_.load();
      (is_decided ? decided : waiters_).push_back(std::move(waiter));
    }
    has_undecided = !waiters_.empty();
    is_refreshing_ = false;
  }
  if (has_undecided) StartRefresh();
  for (Waiter& waiter : decided) {
    const bool is_allowed = waiter.timestamp.value() <= limit_.load();
    waiter.done(is_allowed ? Status() : Rejection(waiter.timestamp, fresh));
  }
}

Status MaxTsLimit::Rejection(mvcc::Timestamp timestamp,
                             const Result<mvcc::Timestamp>& fresh) const {
  if (!fresh.ok()) {
    return Status(Code::kUnavailable, "cannot check timestamp " + ToString(timestamp) + ": " +
                                          std::string(fresh.status().message()));
  }
  // The message starts like TiKV's, so that operators can search for it.
  const std::uint64_t ahead_ms =
      mvcc::PhysicalMillis(timestamp) - mvcc::PhysicalMillis(fresh.value());
  return Status(
      Code::kInvalidArgument,
      fmt::format("invalid max_ts update: timestamp {} is {} s ahead of the timestamp oracle ({}), "
                  "and at most {} s are allowed; use a timestamp from this cluster's oracle",
                  ToString(timestamp), ahead_ms / 1000, ToString(fresh.value()),
                  ToMilliseconds(options_.max_drift) / 1000));
}

}  // namespace rutile::kv
