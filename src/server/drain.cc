#include "server/drain.h"

#include <algorithm>

namespace rutile::server {
namespace {

constexpr Duration kMaxTransferTime = Seconds(10);
constexpr Duration kMaxRedirectTime = Seconds(5);
constexpr Duration kClientIdleTime = Seconds(1);
constexpr Duration kDrainPoll = Milliseconds(20);

}  // namespace

void Drain(const DrainTarget& target, const Clock& clock,
           const std::function<void(Duration)>& sleep) {
  const Instant begin = clock.Now();
  const bool had_leaders = target.has_leaders();
  target.transfer_leaders();
  if (!had_leaders) return;
  while (target.has_leaders() && clock.Now() < begin + kMaxTransferTime) sleep(kDrainPoll);

  const Instant transferred = clock.Now();
  Instant last_request = transferred;
  std::uint64_t seen = target.requests();
  while (clock.Now() < std::min(last_request + kClientIdleTime, transferred + kMaxRedirectTime)) {
    sleep(kDrainPoll);
    const std::uint64_t requests = target.requests();
    if (requests != seen) last_request = clock.Now();
    seen = requests;
  }
}

}  // namespace rutile::server
