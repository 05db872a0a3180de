#include "recovery/recovery.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "client/routing/placement_client.h"
#include "client/txn_error.h"
#include "recovery/range_map.h"
#include "recovery/report.h"
#include "recovery/steps.h"
#include "recovery/survivors.h"

namespace rutile::recovery {
namespace {

constexpr Duration kRoundInterval = Milliseconds(250);
// A takeover that has not succeeded within an election timeout has been abandoned.
constexpr Duration kTakeOverInterval = Seconds(2);
// Both times count from the last progress.
constexpr Duration kWaitForReplicas = Seconds(20);
constexpr Duration kGiveUpAfter = Seconds(90);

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

// One run of a recovery. Its rounds return kUnavailable, with what they wait for, until it is over.
class Run {
 public:
  Run(Environment& environment, const Options& options)
      : environment_(environment),
        options_(options),
        survivors_(environment),
        steps_(environment, survivors_) {}

  Status Execute() {
    RUTILE_RETURN_IF_ERROR(survivors_.Find(options_));
    RUTILE_RETURN_IF_ERROR(Repeat(&Run::Settle, "nothing was changed"));
    for (const NodeSurvey& survey : surveys_) began_ms_ = std::max(began_ms_, survey.clock_ms);
    Announce();
    if (!options_.is_confirmed) return {};
    RUTILE_RETURN_IF_ERROR(Repeat(&Run::Advance, "run the same command again to continue"));
    PrintRestoreCommands();
    environment_.Print(
        "done: every key is served. Start empty nodes in place of the lost ones; `rutile node "
        "list` shows how regions get new replicas");
    return {};
  }

 private:
  Status Repeat(Status (Run::*round)(), const std::string& advice) {
    NoteProgress();
    while (true) {
      Status status = (this->*round)();
      const bool is_final = client::IsDenial(status) || (!is_possible_ && !status.ok());
      if (status.ok() || is_final) return status;
      if (environment_.Now() - progress_at_ > kGiveUpAfter) {
        return Status(Code::kDeadlineExceeded, "the recovery makes no progress: " +
                                                   std::string(status.message()) + "; " + advice);
      }
      RUTILE_RETURN_IF_ERROR(environment_.Sleep(kRoundInterval));
    }
  }

  void NoteProgress() { progress_at_ = environment_.Now(); }

  // Surveys the survivors and makes a new plan.
  Status Look(SurveyRequest::Detail detail) {
    RUTILE_ASSIGN_OR_RETURN(surveys_, survivors_.Survey(detail));
    std::uint64_t pending = 0;
    for (const NodeSurvey& survey : surveys_) {
      pending += survey.pending_steps;
      keyspaces_.insert(survey.keyspaces.begin(), survey.keyspaces.end());
    }
    if (std::exchange(pending_, pending) != pending) NoteProgress();
    if (pending > 0) return Waiting(fmt::format("{} replicas are being replaced", pending));
    is_patient_ = environment_.Now() - progress_at_ < kWaitForReplicas;
    Result<Plan> plan = MakePlan(surveys_, is_patient_ ? Patience::kWait : Patience::kExhausted);
    is_possible_ = plan.ok();
    RUTILE_RETURN_IF_ERROR(plan.status());
    if (is_patient_ && plan.value().backlog < plan_.backlog) NoteProgress();
    // A survey is not atomic. A split or a move during one can make a healthy region look lost, but
    // not in the same way twice.
    is_stable_ = std::exchange(has_plan_, true) && HaveSameSteps(plan_, plan.value());
    plan_ = std::move(plan).value();
    return {};
  }

  Status CheckSettled() const {
    if (!is_stable_) return Waiting("regions are changing");
    if (!is_patient_) return {};
    const std::string& reason = plan_.blocked.empty() ? plan_.unsettled : plan_.blocked;
    return reason.empty() ? Status() : Waiting(reason);
  }

  Status Settle() {
    RUTILE_RETURN_IF_ERROR(Look(SurveyRequest::REGIONS));
    return CheckSettled();
  }

  void Announce() {
    options_.on_plan(plan_);
    for (const StoreId store : survivors_.roster().lost()) {
      const std::string name = survivors_.roster().NameOf(store);
      if (!IsPredecessor(name, options_.lost_nodes)) continue;
      environment_.Print("node " + name + " is an earlier disk of a lost node, and is lost too");
    }
    const std::vector<std::string> lines = DescribePlan(plan_, survivors_.roster());
    for (const std::string& line : lines) environment_.Print(line);
    NoteLost();
    // This cannot wait for the end: if the run is interrupted, the next one cannot tell which
    // regions were created empty.
    PrintRestoreCommands();
    if (options_.is_confirmed) {
      return environment_.Print("giving up " + JoinNames(options_.lost_nodes));
    }
    environment_.Print(
        fmt::format("\n{} regions cannot go on without {}. Nothing was changed; --yes does it. "
                    "Then the lost nodes can never return with their data",
                    lines.size(), JoinNames(options_.lost_nodes)));
  }

  void NoteLost() {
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
    // Later backups have the ranges empty.
    const std::string before =
        fmt::format(" --before {}", began_ms_ << client::kTimestampCountBits);
    for (const std::string& command : commands) {
      environment_.Print(std::string("  ").append(command).append(before));
    }
  }

  // Takes the next step that the cluster's state calls for.
  Status Advance() {
    const bool probes = plan_.empty();
    RUTILE_RETURN_IF_ERROR(Look(probes ? SurveyRequest::PROBE : SurveyRequest::REGIONS));
    RUTILE_RETURN_IF_ERROR(steps_.Begin(surveys_));
    if (plan_.placement) return TakeOverPlacement();
    const auto leader = std::ranges::find_if(
        surveys_, [](const NodeSurvey& survey) { return PlacementLeaderIn(survey) != nullptr; });
    if (leader == surveys_.end()) return Waiting("placement has no leader");
    if (std::exchange(took_over_at_, std::nullopt)) {
      environment_.Print("region 1 goes on with " + survivors_.roster().NameOf(leader->store));
      NoteProgress();
    }
    // The regions do not have to wait for this.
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

  Status RepairRegions(StoreId leader) {
    if (!plan_.blocked.empty()) return Waiting(plan_.blocked);
    if (is_stable_ && !plan_.replays.empty()) {
      RUTILE_RETURN_IF_ERROR(steps_.ReplayLogs(plan_));
      return Waiting("region " + ToString(plan_.replays.front().region) + " is applying its log");
    }
    RUTILE_RETURN_IF_ERROR(CheckSettled());
    served_ = {};
    if (plan_.replacements.empty()) {
      NoteLost();
      RUTILE_RETURN_IF_ERROR(steps_.CreateEmptyRegions(plan_, leader, surveys_));
    } else {
      RUTILE_RETURN_IF_ERROR(steps_.ReplaceReplicas(plan_, leader));
    }
    NoteProgress();
    return Waiting("new regions are starting");
  }

  // Results add up over rounds, because a large cluster always has some route that is changing.
  Status Verify(const NodeSurvey& leader) {
    for (const KeyRange& keys : FindServedRanges(surveys_)) {
      if (!served_.Fill(keys, true).empty()) NoteProgress();
    }
    if (!PlacementLeaderIn(leader)->serves) return Waiting("placement grants no timestamps");
    const std::vector<KeyRange> gaps = served_.Gaps({});
    if (gaps.empty()) return {};
    return Waiting("the keys " + DescribeKeys(gaps.front()) +
                   " have no working leader, or a route does not lead to it");
  }

  Environment& environment_;
  const Options& options_;
  Survivors survivors_;
  Steps steps_;

  // The result of the last look.
  std::vector<NodeSurvey> surveys_;
  Plan plan_;
  std::uint64_t pending_ = 0;
  bool has_plan_ = false;
  bool is_possible_ = true;
  bool is_stable_ = false;  // The plan before it had the same steps.
  bool is_patient_ = true;

  Instant progress_at_;
  std::optional<Instant> took_over_at_;
  std::map<std::uint32_t, std::string> keyspaces_;
  std::uint64_t began_ms_ = 0;  // The cluster's time before anything was changed.
  RangeMap<RegionId> lost_;
  bool has_new_losses_ = false;  // No restore command was printed for some of `lost_`.
  RangeMap<bool> served_;
};

}  // namespace

Status Recover(Environment& environment, const Options& options) {
  return Run(environment, options).Execute();
}

}  // namespace rutile::recovery
