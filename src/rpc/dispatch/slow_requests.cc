#include "rpc/dispatch/slow_requests.h"

#include <utility>

namespace rutile::rpc {
namespace {

std::vector<SlowRequest::Stage> StagesOf(const RequestTrace& trace) {
  using Stage = RequestTrace::Stage;
  constexpr std::pair<Stage, std::string_view> kNames[] = {
      {Stage::kWork, "work"},   {Stage::kLatch, "latch"}, {Stage::kLock, "lock"},
      {Stage::kLease, "lease"}, {Stage::kQueue, "queue"}, {Stage::kReplicate, "replicate"},
      {Stage::kApply, "apply"}};
  std::vector<SlowRequest::Stage> stages;
  for (const auto& [stage, name] : kNames) {
    const Duration time = trace.spent(stage);
    if (time > Duration()) stages.push_back({.name = name, .time = time});
  }
  return stages;
}

}  // namespace

SlowRequests::SlowRequests(Logger& logger, const Clock& clock)
    : logger_(logger),
      clock_(clock),
      slow_count_(registry_.AddCounter("rutile_slow_requests_total",
                                       "Requests that took longer than slow-request-ms")) {}

std::shared_ptr<RequestTrace> SlowRequests::Begin() const {
  return std::make_shared<RequestTrace>(clock_.Now());
}

Duration SlowRequests::End(RequestTrace& trace, std::string_view call) {
  const Instant now = clock_.Now();
  const Duration threshold = threshold_;
  const Duration total = now - trace.begin();
  if (total >= threshold && threshold != Duration()) Record(trace, call, now);
  return total;
}

std::vector<SlowRequest> SlowRequests::Recent() const {
  const MutexLock lock(mutex_);
  return {recent_.begin(), recent_.end()};
}

void SlowRequests::Record(RequestTrace& trace, std::string_view call, Instant now) {
  slow_count_.Add();
  trace.Enter(RequestTrace::Stage::kWork, now);  // This accounts for the last stage.
  SlowRequest request{.wall_ms = clock_.WallMillis(),
                      .call = std::string(call),
                      .region = trace.region(),
                      .total = now - trace.begin(),
                      .stages = StagesOf(trace)};
  {
    const MutexLock lock(mutex_);
    if (recent_.size() == kMaxRecent) recent_.pop_front();
    recent_.push_back(std::move(request));
  }
  const std::optional<std::uint64_t> suppressed = log_limit_.Admit(now);
  if (!suppressed) return;
  RUTILE_LOG(logger_, kWarn, "slow request", {"call", std::string(call)},
             {"region", ToString(trace.region())},
             {"ms", std::to_string(ToMilliseconds(now - trace.begin()))},
             {"stages", trace.Describe(now)}, {"left_out_before", std::to_string(*suppressed)});
}

}  // namespace rutile::rpc
