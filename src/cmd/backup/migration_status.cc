#include "cmd/backup/migration_status.h"

#include <fcntl.h>
#include <fmt/core.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <nlohmann/json.hpp>
#include <optional>

#include "base/printable.h"
#include "cmd/backup/migration_plan.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "transfer/copy/follow/follow_status.h"

namespace rutile::cmd {
namespace {

// How far a migration has come in its current direction.
struct MigrationStep {
  std::string name = {};  // It is the field `step` of the JSON.
  std::string description = {};
  std::string next = {};
  std::optional<Duration> lag = {};
};

std::string MigrateCommandLine(const char* verb, const std::string& directory) {
  return fmt::format("`rutile migrate {} --dir {}`", verb, directory);
}

MigrationStep StepAfterCutover(const MigrationPlan& plan, const std::string& directory) {
  std::string next = "start the application on " + NameOfSide(plan.flags.to) + " if you have not. ";
  next += plan.is_way_back ? "Another migration needs a new --dir"
                           : "To keep the old cluster current, or to return to it, run " +
                                 MigrateCommandLine("back", directory);
  return {.name = "switched", .description = "the migration is complete", .next = next};
}

// Returns nothing until the copy has begun to follow a change feed.
std::optional<copy::FollowStatus> LoadMigrationFollowStatus(const std::string& state_path) {
  const auto loaded = copy::LoadState({job::ThisProcess(), state_path});
  // The plan alone says where the application belongs, which matters most after an accident.
  if (!loaded.ok()) PrintWarning(std::string(loaded.status().message()));
  const std::optional<copy::State> state = loaded.ok() ? loaded.value() : std::nullopt;
  if (!state || !state->follow || !state->segments.empty()) return std::nullopt;
  return copy::FollowStatusOf(*state, job::ThisProcess().WallMillis());
}

MigrationStep StepBeforeCutover(const MigrationPlan& plan, const std::string& directory,
                                bool is_running) {
  const std::string cut_over = "run " + MigrateCommandLine("cutover", directory);
  MigrationStep step;
  if (!plan.has_feed) {
    step = {.name = "passes",
            .description = "the keys are copied in repeated passes",
            .next = "once the migration has reported a pass, " + cut_over};
  } else if (const auto status = LoadMigrationFollowStatus(directory + "/" + plan.StateName())) {
    step = {.name = "following",
            .description = "the keys have been copied",
            .next = cut_over,
            .lag = status->lag};
    if (status->lag)
      step.description += fmt::format(", and the lag is {:.1f} s", ToSeconds(*status->lag));
  } else {
    step = {.name = "copying",
            .description = "the first copy of the keys is not complete",
            .next = "wait for the step `following`, and then " + cut_over};
  }
  if (is_running) return step;
  return {.name = "stopped",
          .description = "no command is running; the last step was `" + step.name + "`",
          .next = plan.is_way_back
                      ? "to resume, run " + MigrateCommandLine("back", directory)
                      : "to resume, run the same `rutile migrate start` command again"};
}

nlohmann::ordered_json MigrationSideJson(const ClientFlags& side, bool is_new) {
  using Json = nlohmann::ordered_json;
  return {{"cluster", is_new ? "new" : "old"},
          {"endpoints", side.endpoints},
          {"keyspace", side.keyspace.empty() ? Json() : Json(side.keyspace)}};
}

std::string DescribeMigrationSide(const ClientFlags& side, bool is_new) {
  return fmt::format("the {} cluster, {}", is_new ? "new" : "old", NameOfSide(side));
}

}  // namespace

std::string NameOfSide(const ClientFlags& side) {
  return side.endpoints + (side.keyspace.empty() ? "" : ", keyspace " + Printable(side.keyspace));
}

bool IsMigrationLockHeld(const std::string& directory, const std::string& name) {
  const int file = ::open((directory + "/" + name + ".lock").c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return false;
  const bool is_held = ::flock(file, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
  ::close(file);
  return is_held;
}

Status PrintMigrationStatus(const std::string& directory, bool as_json) {
  // A cutover saves the plan before it releases its lock. In this order, one that succeeds
  // meanwhile is never taken for one that has failed.
  const bool is_cutting_over = IsMigrationLockHeld(directory, "cutover");
  const bool is_running = is_cutting_over || IsMigrationLockHeld(directory, "plan");
  RUTILE_ASSIGN_OR_RETURN(const MigrationPlan plan, MigrationPlan::LoadExisting(directory));
  MigrationStep step;
  if (plan.has_switched) {
    step = StepAfterCutover(plan, directory);
  } else if (is_cutting_over) {
    step = {.name = "cutover",
            .description = "a cutover is running",
            .next = "wait for the cutover to end, and run this command again"};
  } else {
    step = StepBeforeCutover(plan, directory, is_running);
  }
  const ClientFlags& home = plan.has_switched ? plan.flags.to : plan.flags.from;
  const bool is_home_new = plan.has_switched != plan.is_way_back;
  if (as_json) {
    using Json = nlohmann::ordered_json;
    PrintJson(Json{{"from", MigrationSideJson(plan.flags.from, plan.is_way_back)},
                   {"to", MigrationSideJson(plan.flags.to, !plan.is_way_back)},
                   {"step", step.name},
                   {"lag_ms", step.lag ? Json(ToMilliseconds(*step.lag)) : Json()},
                   {"running", is_running},
                   {"switched", plan.has_switched},
                   {"application", MigrationSideJson(home, is_home_new)},
                   {"next", step.next}});
    return {};
  }
  PrintLine(fmt::format(
      "from: {}\nto: {}\nstep: {} ({})\nrunning: {}\ncutover: {}\nthe application belongs on {}\n"
      "next: {}",
      DescribeMigrationSide(plan.flags.from, plan.is_way_back),
      DescribeMigrationSide(plan.flags.to, !plan.is_way_back), step.name, step.description,
      is_running ? "yes" : "no", plan.has_switched ? "succeeded" : "none has succeeded",
      DescribeMigrationSide(home, is_home_new), step.next));
  return {};
}

}  // namespace rutile::cmd
