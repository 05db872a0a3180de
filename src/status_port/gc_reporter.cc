#include "status_port/gc_reporter.h"

#include <string_view>

namespace rutile::rpc {
namespace {

// How often a failure that keeps repeating with the same error code is logged again.
constexpr Duration kFailureLogInterval = Seconds(600);

constexpr std::string_view kRounds = "rutile_gc_rounds_total";
constexpr std::string_view kRoundsHelp = "GC rounds that this node coordinated, by outcome.";

}  // namespace

GcReporter::GcReporter(Logger& logger, const Clock& clock)
    : logger_(logger),
      clock_(clock),
      raised_(registry_.AddCounter(kRounds, kRoundsHelp, {{"outcome", "raised"}})),
      idle_(registry_.AddCounter(kRounds, kRoundsHelp, {{"outcome", "nothing"}})),
      failed_(registry_.AddCounter(kRounds, kRoundsHelp, {{"outcome", "failed"}})),
      locks_(registry_.AddCounter(
          "rutile_gc_locks_resolved_total",
          "Locks of abandoned transactions that this node's GC rounds resolved.")) {}

void GcReporter::OnRound(const Result<client::GcRoundResult>& round) {
  if (!round.ok()) {
    failed_.Add();
    if (!ShouldLogFailure(round.status().code())) return;
    RUTILE_LOG(logger_, kWarn, "GC round failed; old versions are kept until one succeeds",
               {"error", round.status().ToString()});
    return;
  }
  {
    MutexLock lock(mutex_);
    last_failure_.reset();
  }
  const client::GcRoundResult& outcome = round.value();
  (outcome.is_raised ? raised_ : idle_).Add();
  locks_.Add(outcome.locks_resolved);
  if (!outcome.is_raised) return;
  RUTILE_LOG(logger_, kInfo, "the safe point was raised",
             {"safe_point", ToString(outcome.safe_point)},
             {"locks_resolved", std::to_string(outcome.locks_resolved)},
             {"regions", std::to_string(outcome.regions)}, {"held_by", outcome.held_by});
}

bool GcReporter::ShouldLogFailure(Code code) {
  MutexLock lock(mutex_);
  const Instant now = clock_.Now();
  if (last_failure_ == code && now - last_logged_ < kFailureLogInterval) return false;
  last_failure_ = code;
  last_logged_ = now;
  return true;
}

}  // namespace rutile::rpc
