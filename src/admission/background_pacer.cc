#include "admission/background_pacer.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/diagnostics/buggify.h"

namespace rutile::admission {
namespace {

// A kind of work keeps its part of the share while the gaps between its steps are shorter.
constexpr Duration kMaxGapBetweenSteps = Milliseconds(100);
// A simulated step takes no time, so fault injection stands in for its pause.
constexpr Duration kInjectedPause = Milliseconds(5);

constexpr std::size_t IndexOfWork(Work work) { return static_cast<std::size_t>(work); }

}  // namespace

std::string_view ToString(Work work) {
  constexpr std::array<std::string_view, kAllWork.size()> kNames = {
      "long_read", "backup", "import", "download", "gc", "snapshot", "feed_scan", "scrub"};
  return kNames[IndexOfWork(work)];
}

BackgroundPacer::BackgroundPacer(const Clock& clock, std::size_t cpus)
    : clock_(clock), cpus_(static_cast<double>(std::max<std::size_t>(cpus, 1))) {}

void BackgroundPacer::Update(const Conditions& conditions) {
  const MutexLock lock(mutex_);
  conditions_ = conditions;
}

std::optional<double> BackgroundPacer::ShareOf(Work work, Instant now) const {
  std::optional<double> limit;
  if (work == Work::kLongRead && conditions_.read_percent < 100) {
    limit = cpus_ * conditions_.read_percent / 100;
  }
  if (!conditions_.has_clients) return limit;
  int running = 0;
  for (const Work kind : kAllWork) {
    const std::optional<Instant> paid_at = accounts_[IndexOfWork(kind)].paid_at;
    if (kind == work || (paid_at && now < *paid_at + kMaxGapBetweenSteps)) ++running;
  }
  return std::min(cpus_ * kShareOfCpus / running, limit.value_or(cpus_));
}

Duration BackgroundPacer::Charge(Work work, Instant began) {
  const Instant now = clock_.Now();
  const MutexLock lock(mutex_);
  Account& account = accounts_[IndexOfWork(work)];
  const Instant start = std::max(began, account.paid_at.value_or(began));
  Instant end = now;
  if (const std::optional<double> share = ShareOf(work, now)) {
    end = start + std::chrono::duration_cast<Duration>((now - began) / *share);
  }
  if (RUTILE_BUGGIFY("buggify admission: background work pauses")) end = now + kInjectedPause;
  end = std::min(end, now + kMaxPause);
  account.paid_at = end;
  account.total_pause += std::max(Duration::zero(), end - std::max(start, now));
  return std::max(Duration::zero(), end - now);
}

void BackgroundPacer::Continue(Work work, Instant began, TaskPool& executor, Task next) {
  const Duration pause = Charge(work, began);
  if (pause == Duration::zero()) return executor.Post(std::move(next));
  executor.PostAfter(pause, std::move(next));
}

Duration BackgroundPacer::RemainingPause(Work work) const {
  const Instant now = clock_.Now();
  const MutexLock lock(mutex_);
  return std::max(Duration::zero(), accounts_[IndexOfWork(work)].paid_at.value_or(now) - now);
}

Duration BackgroundPacer::TotalPause(Work work) const {
  const MutexLock lock(mutex_);
  return accounts_[IndexOfWork(work)].total_pause;
}

}  // namespace rutile::admission
