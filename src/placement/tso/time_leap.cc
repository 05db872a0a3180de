#include "placement/tso/time_leap.h"

#include <algorithm>
#include <string>

#include "base/text.h"
#include "placement/tso/timestamp_lead.h"

namespace rutile::placement {
namespace {

constexpr char kLeapKey[] = "/rutile/history/leap_settles_at";
// The time is replicated at least once a minute.
constexpr std::uint64_t kMinLeapMs = 120'000;
constexpr std::uint64_t kMaxSettlingMs = 3'600'000;

// Returns zero if there is no leap since the last replicated time.
std::uint64_t UnreplicatedLeap(const State& state, std::uint64_t now_ms) {
  if (state.timestamp_bound_ms == 0) return 0;
  const std::uint64_t saved_ms =
      ReadTimestampLead(*state.settings).BoundInClusterTime(state.timestamp_bound_ms);
  return now_ms > saved_ms + kMinLeapMs ? now_ms - saved_ms : 0;
}

}  // namespace

std::optional<PutValue> RecordOfLeap(const State& state, std::uint64_t now_ms) {
  const std::uint64_t leap_ms = UnreplicatedLeap(state, now_ms);
  if (leap_ms == 0) return std::nullopt;
  return PutValue{.key = kLeapKey,
                  .value = std::to_string(now_ms + std::min(leap_ms, kMaxSettlingMs))};
}

bool HasTimeLeaptRecently(const State& state, std::uint64_t now_ms) {
  if (UnreplicatedLeap(state, now_ms) > 0) return true;
  const std::uint64_t settles_ms =
      ParseInteger<std::uint64_t>(state.etcd.Get(kLeapKey).value_or("")).value_or(0);
  // A record that is further ahead belongs to a leap that has been taken back.
  return now_ms < settles_ms && settles_ms <= now_ms + 2 * kMaxSettlingMs;
}

}  // namespace rutile::placement
