#include "raft/core/election_timer.h"

#include <algorithm>

#include "base/diagnostics/probe.h"

namespace rutile::raft {
namespace {

// The thresholds of HonorsPriorities() and IsGroupStuck(), in election timeouts without a leader.
constexpr int kPriorityTimeouts = 3;
constexpr int kStuckTimeouts = 20;

// Returns the exclusive upper bound of the random part of a timeout.
int TimeoutSpread(const Options& options) { return std::max(1, options.election_ticks / 2); }

}  // namespace

void ElectionTimer::Reset(const Options& options) {
  ticks_ = 0;
  const auto spread = static_cast<std::uint64_t>(TimeoutSpread(options));
  timeout_ = options.election_ticks + static_cast<int>(random_.Below(spread));
}

bool ElectionTimer::Tick(const Options& options) {
  ++ticks_;
  ++leaderless_ticks_;
  if (!lease_promised_) return true;
  // The random part of the timeout starts only when the lease promise ends. Otherwise all followers
  // would campaign simultaneously.
  ticks_ = std::min(ticks_, options.election_ticks);
  leaderless_ticks_ = 0;
  return false;
}

void ElectionTimer::Hasten(const Options& options) {
  ticks_ = std::max(ticks_, timeout_ - options.election_ticks / 5);
}

void ElectionTimer::OnWake(const Options& options, bool leader_is_down) {
  Reset(options);
  leaderless_ticks_ = 0;
  if (leader_is_down) ticks_ = options.election_ticks;
}

void ElectionTimer::ExtendRefusal(const Options& options, Instant now) {
  refuse_votes_until_ = std::max(refuse_votes_until_, now + options.vote_refusal);
}

bool ElectionTimer::HasExpired(const Options& options, Instant now) const {
  if (ticks_ < timeout_) return false;
  // The extra wait exceeds the longest timeout that the preferred voter can have drawn.
  const int extra = Defers(options) ? TimeoutSpread(options) : 0;
  return ticks_ >= timeout_ + extra && !RefusesVotes(now);
}

bool ElectionTimer::HonorsPriorities(const Options& options) const {
  return leaderless_ticks_ < kPriorityTimeouts * options.election_ticks;
}

bool ElectionTimer::Defers(const Options& options) const {
  const bool defers = options.priority < preferred_priority_ && HonorsPriorities(options);
  RUTILE_SOMETIMES(defers && ticks_ >= timeout_, "raft: a voter waits for one of higher priority");
  return defers;
}

bool ElectionTimer::IsGroupStuck(const Options& options) const {
  return leaderless_ticks_ >= kStuckTimeouts * options.election_ticks;
}

}  // namespace rutile::raft
