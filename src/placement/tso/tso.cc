#include "placement/tso/tso.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "codec/cluster_history.h"
#include "placement/command.h"
#include "placement/tso/timestamp_lead.h"

namespace rutile::placement {
namespace {

// It is long enough for the node to lose its leadership and regain it.
constexpr Duration kInjectedGrantDelay = Seconds(4);

}  // namespace

void Tso::GetTimestamps(std::uint32_t count, TimestampDone done) {
  if (count == 0 || count > Timestamp::kMaxLogical) {
    return done(Status(Code::kInvalidArgument,
                       fmt::format("invalid timestamp count {}: it must be between 1 and {}", count,
                                   Timestamp::kMaxLogical)));
  }
  leadership_.Confirm([this, count, done = std::move(done)](
                          const Result<Leadership::Confirmation>& leader) mutable {
    if (!leader.ok()) return done(leader.status());
    if (!clock_sync_.IsTrusted()) {  // This lasts only a limited time on a leader.
      return executor_.PostAfter(Milliseconds(10), [this, count, done = std::move(done)]() mutable {
        GetTimestamps(count, std::move(done));
      });
    }
    // Two points make the stall rare enough for transactions to make progress.
    if (RUTILE_BUGGIFY("buggify placement: a thread is preempted before it grants a timestamp") &&
        RUTILE_BUGGIFY("buggify placement: the preemption outlasts the lease")) {
      return executor_.PostAfter(kInjectedGrantDelay,
                                 [this, leader, count, done = std::move(done)]() mutable {
                                   Grant(leader.value(), count, std::move(done));
                                 });
    }
    Grant(leader.value(), count, std::move(done));
  });
}

void Tso::Grant(const Leadership::Confirmation& leader, std::uint32_t count, TimestampDone done) {
  const AbortOnException guard("granting timestamps");
  std::optional<Timestamp> granted;
  std::optional<std::uint64_t> bound;
  bool is_first = false;  // The cluster has never granted a timestamp.
  bool is_stale = false;  // This node was elected again after the confirmation.
  {
    MutexLock lock(mutex_);
    const std::shared_ptr<const State> state = group_.View();
    is_first = state->timestamp_bound_ms == 0;
    is_stale = oracle_.term() > leader.term;
    if (oracle_.term() < leader.term) {
      oracle_.BeginTerm(leader.term, is_first ? clock_.WallMillis() : state->timestamp_bound_ms);
      late_.reset();
    }
    const std::uint64_t now_ms = PhysicalNow(*state);
    if (!is_stale) bound = oracle_.RequestBound(now_ms);
    granted = oracle_.Grant(leader.term, count, PhysicalToGrant(now_ms));
    if (!granted && !is_stale) waiting_.push_back({count, std::move(done)});
  }
  const bool waits = !granted && !is_stale;
  RUTILE_SOMETIMES(waits, "placement: a timestamp waits for the bound to be raised");
  RUTILE_SOMETIMES(is_stale,
                   "placement: re-elected before a timestamp of an earlier term is granted");
  if (bound && is_first) RecordHistoryStart(leader.term, *bound - TimestampOracle::kWindowMs);
  if (bound) RaiseBound(leader.term, *bound);
  if (waits) return;
  // NOLINTBEGIN(bugprone-use-after-move): `done` was moved only if the request waits.
  if (is_stale) return done(leadership_.NotLeader());
  // If the lease is still valid, it was valid when the timestamp was taken.
  const bool has_expired = leader.lease_until && clock_.Now() >= *leader.lease_until;
  RUTILE_SOMETIMES(has_expired, "placement: the leader lease expires while a timestamp is granted");
  if (has_expired) return done(leadership_.NotLeader());
  done(*granted);
  // NOLINTEND(bugprone-use-after-move)
}

std::uint64_t Tso::PhysicalNow(const State& state) const {
  const std::uint64_t now_ms = clock_.WallMillis();
  return ReadTimestampLead(*state.settings)
      .Rebased(state.timestamp_bound_ms, now_ms)
      .ToPhysical(now_ms);
}

std::uint64_t Tso::PhysicalToGrant(std::uint64_t now_ms) const {
  if (!late_ || !late_->is_repeated || clock_.Now() >= late_->expires) return now_ms;
  return std::min(now_ms, late_->bound_ms - TimestampOracle::kSpareMs);
}

void Tso::RecordCommitTime(std::uint64_t bound_ms, Instant proposed) {
  const Instant now = clock_.Now();
  const Duration elapsed = now - proposed;
  MutexLock lock(mutex_);
  if (elapsed < Milliseconds(TimestampOracle::kWindowMs)) return late_.reset();
  const bool is_repeated = late_.has_value();
  late_ = LateBound{.bound_ms = bound_ms, .expires = now + 2 * elapsed, .is_repeated = is_repeated};
}

void Tso::Checkpoint(Term term) {
  constexpr std::uint64_t kIntervalMs = 60'000;
  const std::shared_ptr<const State> state = group_.View();
  const std::uint64_t now_ms = PhysicalNow(*state);
  if (now_ms < state->timestamp_bound_ms + kIntervalMs) return;
  if (state->timestamp_bound_ms == 0) {
    {
      MutexLock lock(mutex_);
      if (oracle_.term() >= term) return;  // Grant() is recording an earlier start.
    }
    RecordHistoryStart(term, now_ms);
  }
  group_.Propose(term, EncodeCommand(RaiseTimestampBound{now_ms}),
                 [](const store::WriteOutcome&) {}, {});
}

void Tso::RecordHistoryStart(Term term, std::uint64_t physical_ms) {
  const Timestamp start{.physical_ms = physical_ms};
  const PutValue record{.key = codec::kHistoryStartKey, .value = std::to_string(start.Compose())};
  group_.Propose(term, EncodeCommand(record), [](const store::WriteOutcome&) {}, {});
}

void Tso::RaiseBound(Term term, std::uint64_t bound_ms) {
  // Waiting requests fail as soon as this node steps down, so that clients can try the new leader.
  const auto has_stepped_down = std::make_shared<bool>(false);
  group_.Propose(
      term, EncodeCommand(RaiseTimestampBound{bound_ms}),
      [this, term, bound_ms, has_stepped_down,
       proposed = clock_.Now()](const store::WriteOutcome& outcome) {
        if (*has_stepped_down) return;
        const bool ok = std::holds_alternative<store::CommandResult>(outcome);
        if (ok) RecordCommitTime(bound_ms, proposed);
        OnBoundRaised(term, bound_ms, ok);
      },
      [this, term, bound_ms, has_stepped_down] {
        *has_stepped_down = true;
        OnBoundRaised(term, bound_ms, false);
      });
}

void Tso::OnBoundRaised(Term term, std::uint64_t bound_ms, bool ok) {
  RUTILE_SOMETIMES(!ok, "placement: raising the timestamp bound fails");
  std::deque<Request> waiting;
  {
    MutexLock lock(mutex_);
    ok ? oracle_.OnBoundCommitted(term, bound_ms) : oracle_.OnBoundFailed(term);
    waiting.swap(waiting_);
  }
  for (Request& request : waiting) {
    if (ok) {
      GetTimestamps(request.count, std::move(request.done));
    } else {
      request.done(leadership_.NotLeader());
    }
  }
}

}  // namespace rutile::placement
