#include "rpc/services/slow_requests.h"

namespace rutile::rpc {

SlowRequests::SlowRequests(Logger& logger, const Clock& clock)
    : logger_(logger),
      clock_(clock),
      slow_count_(registry_.AddCounter("rutile_slow_requests_total",
                                       "Requests that took longer than slow-request-ms")) {}

std::shared_ptr<RequestTrace> SlowRequests::Begin() const {
  return std::make_shared<RequestTrace>(clock_.Now());
}

void SlowRequests::End(RequestTrace& trace, std::string_view call) {
  const Instant now = clock_.Now();
  const Duration threshold = threshold_;
  if (now - trace.begin() < threshold || threshold == Duration()) return;
  slow_count_.Add();
  const std::optional<std::uint64_t> suppressed = log_limit_.Admit(now);
  if (!suppressed) return;
  RUTILE_LOG(logger_, kWarn, "slow request", {"call", std::string(call)},
             {"region", ToString(trace.region())},
             {"ms", std::to_string(ToMilliseconds(now - trace.begin()))},
             {"stages", trace.Describe(now)}, {"left_out_before", std::to_string(*suppressed)});
}

}  // namespace rutile::rpc
