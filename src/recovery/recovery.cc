#include "recovery/recovery.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "base/units.h"
#include "client/routing/placement_client.h"
#include "client/txn_error.h"
#include "recovery/range_map.h"
#include "recovery/report.h"
#include "recovery/steps.h"
#include "recovery/survivors.h"

namespace rutile::recovery {
namespace {

constexpr Duration kRoundInterval = Milliseconds(250);
// The time before a takeover of placement (a force leader) is sent again. One that has not
// succeeded within an election timeout has been abandoned.
constexpr Duration kTakeOverInterval = Seconds(2);
// How long to wait for replicas to catch up before planning without them. It counts from the last
// progress.
constexpr Duration kCatchUpTimeout = Seconds(20);
// The run fails after this long without progress.
constexpr Duration kProgressTimeout = Seconds(90);

Status Waiting(const std::string& reason) { return Status(Code::kUnavailable, reason); }

bool HaveSameSteps(const Plan& a, const Plan& b) {
  const auto placement_of = [](const Plan& plan) {
    return plan.placement ? plan.placement->store : StoreId();
  };
  return placement_of(a) == placement_of(b) && a.replacements == b.replacements && a.lost == b.lost;
}

const ReplicaState* PlacementLeaderIn(const NodeSurvey& survey) {
  const auto found = std::ranges::find_if(survey.replicas, [](const ReplicaState& replica) {
    return replica.region.id == store::kPlacementRegion && replica.is_leader;
  });
  return found == survey.replicas.end() ? nullptr : &*found;
}

// One run of Recover(). It repeats a round function until that succeeds. A round that has to wait
// returns kUnavailable with the reason. Single use and not thread-safe.
class Run {
 public:
  Run(Environment& environment, const Options& options)
      : environment_(environment),
        options_(options),
        survivors_(environment),
        steps_(environment, survivors_) {}

  Status Execute() {
    RUTILE_RETURN_IF_ERROR(survivors_.Find(options_));
    RUTILE_RETURN_IF_ERROR(Repeat(&Run::PollUntilSettled, "nothing was changed"));
    RUTILE_RETURN_IF_ERROR(CheckClocks());
    for (const NodeSurvey& survey : surveys_) began_ms_ = std::max(began_ms_, survey.clock_ms);
    PrintPlan();
    if (!options_.is_confirmed) return {};
    RUTILE_RETURN_IF_ERROR(Repeat(&Run::Advance, "run the same command again to continue"));
    PrintRestoreCommands();
    environment_.Print(
        "done: every key is served. Start empty nodes to replace the lost ones; `rutile node list` "
        "shows the progress of re-replication");
    return {};
  }

 private:
  // Calls `round` until it succeeds, fails permanently, or makes no progress for kProgressTimeout.
  // `advice` is appended to the timeout error.
  Status Repeat(Status (Run::*round)(), const std::string& advice) {
    RecordProgress();
    while (true) {
      Status status = (this->*round)();
      const bool is_final = client::IsDenial(status) || (!planning_succeeded_ && !status.ok());
      if (status.ok() || is_final) return status;
      if (environment_.Now() - progress_at_ > kProgressTimeout) {
        return Status(Code::kDeadlineExceeded, "the recovery is making no progress: " +
                                                   std::string(status.message()) + "; " + advice);
      }
      RUTILE_RETURN_IF_ERROR(environment_.Sleep(kRoundInterval));
    }
  }

  void RecordProgress() { progress_at_ = environment_.Now(); }

  // Surveys the surviving nodes and updates `plan_`. Returns kUnavailable while they are still
  // executing earlier steps.
  Status SurveyAndPlan(SurveyRequest::Detail detail) {
    RUTILE_ASSIGN_OR_RETURN(surveys_, survivors_.Survey(detail));
    std::uint64_t pending = 0;
    for (const NodeSurvey& survey : surveys_) {
      pending += survey.pending_steps;
      keyspaces_.insert(survey.keyspaces.begin(), survey.keyspaces.end());
    }
    if (std::exchange(pending_, pending) != pending) RecordProgress();
    if (pending > 0) return Waiting(fmt::format("{} replicas are being replaced", pending));
    waits_for_catch_up_ = environment_.Now() - progress_at_ < kCatchUpTimeout;
    Result<Plan> plan =
        MakePlan(surveys_, waits_for_catch_up_ ? CatchUpPolicy::kWait : CatchUpPolicy::kTimedOut);
    planning_succeeded_ = plan.ok();
    RUTILE_RETURN_IF_ERROR(plan.status());
    if (waits_for_catch_up_ && plan.value().backlog < plan_.backlog) RecordProgress();
    // A survey is not atomic. A concurrent split or replica move can make a healthy region look
    // lost, but not in the same way twice.
    is_stable_ = std::exchange(has_plan_, true) && HaveSameSteps(plan_, plan.value());
    plan_ = std::move(plan).value();
    return {};
  }

  // Returns OK if the last two plans have the same steps, and either no replica is catching up or
  // the wait for that has timed out.
  Status CheckSettled() const {
    if (!is_stable_) return Waiting("regions are changing");
    if (!waits_for_catch_up_) return {};
    const std::string& reason = plan_.blocked.empty() ? plan_.unsettled : plan_.blocked;
    return reason.empty() ? Status() : Waiting(reason);
  }

  Status PollUntilSettled() {
    RUTILE_RETURN_IF_ERROR(SurveyAndPlan(SurveyRequest::REGIONS));
    return CheckSettled();
  }

  // Following a slow clock would repeat timestamps, and following a fast one would expire keys.
  Status CheckClocks() const {
    constexpr Duration kMaxDoubt = Seconds(20);  // A recovery skips more timestamps than this.
    for (const NodeSurvey& survey : surveys_) {
      if (!plan_.placement || survey.clock_doubt <= kMaxDoubt) continue;
      return Status(
          Code::kFailedPrecondition,
          fmt::format(
              "the clocks of node {} and this machine differ by {}, and no majority can tell which "
              "is right; nothing was changed. Correct the wrong clock, and run the command again",
              survivors_.roster().NameOf(survey.store), FormatDuration(survey.clock_doubt)));
    }
    return {};
  }

  void PrintPlan() {
    options_.on_plan(plan_);
    for (const StoreId store : survivors_.roster().lost()) {
      const std::string name = survivors_.roster().NameOf(store);
      if (!IsPredecessor(name, options_.lost_nodes)) continue;
      environment_.Print("node " + name +
                         " is a previous store of a lost node and is also treated as lost");
    }
    const std::vector<std::string> lines = DescribePlan(plan_, survivors_.roster());
    for (const std::string& line : lines) environment_.Print(line);
    RecordLostRanges();
    // Print these now and not only at the end. If this run is interrupted, the next one cannot tell
    // which regions were created empty.
    PrintRestoreCommands();
    if (options_.is_confirmed) {
      return environment_.Print("giving up " + JoinNames(options_.lost_nodes));
    }
    environment_.Print(
        fmt::format("\n{} regions cannot go on without {}. Nothing was changed; pass --yes to run "
                    "the recovery. After that, the lost nodes can never rejoin with their data",
                    lines.size(), JoinNames(options_.lost_nodes)));
  }

  void RecordLostRanges() {
    for (const LostRange& range : plan_.lost) {
      if (!lost_.Fill(range.keys, range.region).empty()) has_new_losses_ = true;
    }
  }

  void PrintRestoreCommands() {
    if (!std::exchange(has_new_losses_, false)) return;
    std::vector<LostRange> lost;
    for (const auto& [keys, region] : lost_.Within({})) lost.push_back({region, keys});
    const std::vector<std::string> commands = RestoreCommands(lost, keyspaces_);
    if (commands.empty()) return;
    environment_.Print(
        "\nStop scheduled backups and pruning now. After the recovery, fill the lost ranges from a "
        "backup. Skip the kinds of keys that you do not use:");
    // Backups taken after this time no longer contain the lost ranges.
    const std::string before =
        fmt::format(" --before {}", began_ms_ << client::kTimestampCountBits);
    for (const std::string& command : commands) {
      environment_.Print(std::string("  ").append(command).append(before));
    }
  }

  // Executes the next step that the cluster's state requires. Returns OK when the recovery is done.
  Status Advance() {
    // Once nothing is left to repair, the survey also checks that the leaders can serve.
    const bool probes = plan_.empty();
    RUTILE_RETURN_IF_ERROR(SurveyAndPlan(probes ? SurveyRequest::PROBE : SurveyRequest::REGIONS));
    RUTILE_RETURN_IF_ERROR(steps_.Begin(surveys_));
    if (plan_.placement) return TakeOverPlacement();
    const auto leader = std::ranges::find_if(
        surveys_, [](const NodeSurvey& survey) { return PlacementLeaderIn(survey) != nullptr; });
    if (leader == surveys_.end()) return Waiting("placement has no leader");
    if (std::exchange(took_over_at_, std::nullopt)) {
      environment_.Print("region 1 goes on with " + survivors_.roster().NameOf(leader->store));
      RecordProgress();
    }
    // Repairing the regions does not have to wait for this removal.
    const Status removed = steps_.RemoveLostNodes(*leader);
    if (!plan_.empty()) return RepairRegions(leader->store);
    RUTILE_RETURN_IF_ERROR(removed);
    RUTILE_RETURN_IF_ERROR(Verify(*leader));
    return steps_.Finish(surveys_);
  }

  Status TakeOverPlacement() {
    const Instant now = environment_.Now();
    if (is_stable_ && (!took_over_at_ || now - *took_over_at_ > kTakeOverInterval)) {
      RUTILE_RETURN_IF_ERROR(steps_.TakeOverPlacement(plan_));
      took_over_at_ = now;
    }
    return Waiting("placement has no leader");
  }

  // Executes one kind of repair per round: log replays first, then replica replacements, and empty
  // regions for the lost ranges last. It never returns OK, so that the next round surveys the
  // result.
  Status RepairRegions(StoreId leader) {
    if (!plan_.blocked.empty()) return Waiting(plan_.blocked);
    if (is_stable_ && !plan_.replays.empty()) {
      RUTILE_RETURN_IF_ERROR(steps_.ReplayLogs(plan_));
      return Waiting("region " + ToString(plan_.replays.front().region) + " is applying its log");
    }
    RUTILE_RETURN_IF_ERROR(CheckSettled());
    served_ = {};
    if (plan_.replacements.empty()) {
      RecordLostRanges();
      RUTILE_RETURN_IF_ERROR(steps_.CreateEmptyRegions(plan_, leader, surveys_));
    } else {
      RUTILE_RETURN_IF_ERROR(steps_.ReplaceReplicas(plan_, leader));
    }
    RecordProgress();
    return Waiting("new regions are starting");
  }

  // Checks that every key is served. Results accumulate over rounds, because a large cluster always
  // has some route that is changing.
  Status Verify(const NodeSurvey& leader) {
    for (const KeyRange& keys : FindServedRanges(surveys_)) {
      if (!served_.Fill(keys, true).empty()) RecordProgress();
    }
    if (!PlacementLeaderIn(leader)->serves) return Waiting("placement grants no timestamps");
    const std::vector<KeyRange> gaps = served_.Gaps({});
    if (gaps.empty()) return {};
    return Waiting("the keys " + DescribeKeys(gaps.front()) +
                   " have no working leader, or a route does not point to it");
  }

  Environment& environment_;
  const Options& options_;
  Survivors survivors_;
  Steps steps_;

  // The results of the last SurveyAndPlan().
  std::vector<NodeSurvey> surveys_;
  Plan plan_;
  std::uint64_t pending_ = 0;  // Steps that the survivors have accepted but not finished.
  bool has_plan_ = false;
  bool planning_succeeded_ = true;  // False if planning failed, which ends the run.
  bool is_stable_ = false;          // The previous plan had the same steps.
  bool waits_for_catch_up_ = true;  // False after kCatchUpTimeout without progress.

  Instant progress_at_;
  std::optional<Instant> took_over_at_;  // When the pending takeover of placement was sent.
  std::map<std::uint32_t, std::string> keyspaces_;
  std::uint64_t began_ms_ = 0;   // The cluster's time before anything was changed.
  RangeMap<RegionId> lost_;      // All ranges that any plan has reported as lost.
  bool has_new_losses_ = false;  // No restore command was printed for some of `lost_`.
  RangeMap<bool> served_;        // The ranges that Verify() has seen served.
};

}  // namespace

Status Recover(Environment& environment, const Options& options) {
  return Run(environment, options).Execute();
}

}  // namespace rutile::recovery
