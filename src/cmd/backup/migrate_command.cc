// Implements `rutile migrate`. See docs/migrate/keys.md.
//
// The subcommands share a directory with three locks. `start` and `back` hold "plan" while they
// run, and `cutover` holds "cutover". Whichever is copying holds "turn", which the first two give
// up for as long as a cutover runs. `status` only tests whether the first two locks are held.

#include <fmt/core.h>
#include <poll.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <atomic>
#include <csignal>
#include <filesystem>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/printable.h"
#include "cmd/backup/copy_follow.h"
#include "cmd/backup/migration_plan.h"
#include "cmd/backup/migration_status.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "external_storage/cloud/system.h"
#include "job/posix/signals.h"
#include "job/retry.h"
#include "transfer/migration/migration.h"
#include "transfer/migration/survey.h"

namespace rutile::cmd {
namespace {

constexpr Duration kLockPollInterval = Milliseconds(100);

struct MigrateFlags {
  CopyFlags copy = {};
  std::string directory = "rutile-migration";
  std::optional<std::string> stop_command = {};
  bool have_writers_stopped = false;
  // These two override the plan's.
  std::optional<std::size_t> buffer_bytes = {};
  std::optional<std::int64_t> timeout_ms = {};
};

// One run of a subcommand. Not thread-safe.
class MigrateCommand {
 public:
  explicit MigrateCommand(const MigrateFlags& flags) : flags_(flags) {
    // The migration must outlast the reader of its status. A child would inherit SIG_IGN.
    std::signal(SIGPIPE, [](int) {});
    job::CatchSignals();
  }

  Status Start() {
    plan_.flags = flags_.copy;
    RUTILE_RETURN_IF_ERROR(Survey());
    if (flags_.copy.options.is_dry_run) return {};
    std::error_code ignored;  // Locking reports the error.
    std::filesystem::create_directories(directory_, ignored);
    RUTILE_ASSIGN_OR_RETURN(const Lock running, AwaitLock("plan", 3 * kLockPollInterval));
    {
      RUTILE_ASSIGN_OR_RETURN(const Lock turn, AwaitLock("turn", Duration()));
      RUTILE_ASSIGN_OR_RETURN(const auto earlier, MigrationPlan::Load(directory_));
      if (earlier && (earlier->has_switched || earlier->is_way_back)) {
        return Refuse(
            "has been cut over, so nothing was written; `rutile migrate back` is the way back");
      }
      if (earlier && earlier->identity != plan_.identity && HasState()) {
        return Refuse("moves the " + earlier->identity + "; choose another --dir");
      }
      RUTILE_RETURN_IF_ERROR(plan_.Save(directory_));
    }
    return KeepCurrent();
  }

  Status Back() {
    RUTILE_RETURN_IF_ERROR(LoadPlan());
    if (plan_.has_switched == plan_.is_way_back) {
      return Refuse(
          plan_.is_way_back
              ? "has been switched back; start a new one in another --dir"
              : "has not been cut over, so the application can simply stay with the source");
    }
    // `start` takes a moment to notice the cutover.
    RUTILE_ASSIGN_OR_RETURN(const Lock running, AwaitLock("plan", Seconds(5)));
    if (!plan_.is_way_back) RUTILE_RETURN_IF_ERROR(ReversePlan());
    return flags_.stop_command || flags_.have_writers_stopped ? CutOver() : KeepCurrent();
  }

  Status CutOver() {
    RUTILE_RETURN_IF_ERROR(LoadPlan());
    if (!flags_.stop_command && !flags_.have_writers_stopped && ::isatty(STDIN_FILENO) == 0) {
      return Status(Code::kInvalidArgument,
                    "there is no terminal on which to ask you to stop the writers; pass "
                    "--stop-writers COMMAND or --writers-stopped");
    }
    RUTILE_ASSIGN_OR_RETURN(const Lock request, AwaitLock("cutover", Seconds(1)));
    RUTILE_ASSIGN_OR_RETURN(const Lock turn, AwaitLock("turn", Seconds(600)));
    RUTILE_RETURN_IF_ERROR(LoadPlan());
    if (plan_.has_switched) {
      return Refuse("has already been cut over, so the application belongs on " +
                    NameOfSide(plan_.flags.to) +
                    (plan_.is_way_back ? ". Another migration needs a new --dir"
                                       : ". To return, run `rutile migrate back` first"));
    }
    progress_.PrintNote(fmt::format("cutting over from {} to {}", NameOfSide(plan_.flags.from),
                                    NameOfSide(plan_.flags.to)));
    std::function<Status()> stop_writers;
    if (!flags_.have_writers_stopped) stop_writers = [this] { return StopWriters(); };
    const auto switched = [&]() -> Result<migration::Switch> {
      RUTILE_ASSIGN_OR_RETURN(const migration::Options options, NextOptions());
      RUTILE_ASSIGN_OR_RETURN(const auto done, migration::CutOver(options, stop_writers));
      plan_.has_switched = true;
      plan_.checksum = done.source_checksum.value_or(copy::Checksum());
      RUTILE_RETURN_IF_ERROR(plan_.Save(directory_));
      return done;
    }();
    RUTILE_RETURN_IF_ERROR(switched.status().WithContext(
        has_asked_to_stop_
            ? "do not switch; the writers can be started again on " + NameOfSide(plan_.flags.from)
            : "do not switch"));
    PrintSwitch(switched.value());
    return {};
  }

 private:
  using Lock = std::unique_ptr<DirectoryLock>;

  Status Refuse(const std::string& why) const {
    return Status(Code::kFailedPrecondition, "the migration in " + directory_ + " " + why);
  }
  Status RefuseOtherClusters() const {
    return Refuse("moved the " + plan_.identity +
                  ", but one of its addresses now belongs to another cluster; nothing was written");
  }

  Result<Lock> AwaitLock(const std::string& name, Duration patience) const {
    for (const Instant began = process_.Now();;) {
      Result<Lock> lock = files_->Lock(name + ".lock");
      if (lock.status().code() != Code::kAlreadyExists) return lock;
      if (process_.Now() - began >= patience) {
        const Result<std::string> pid = files_->ReadAll(name + ".lock");
        return Refuse(fmt::format("is in use by process {}; wait for it or stop it",
                                  pid.ok() ? Printable(pid.value()) : "(unknown)"));
      }
      RUTILE_RETURN_IF_ERROR(process_.Sleep(kLockPollInterval));
    }
  }

  Status LoadPlan() {
    RUTILE_ASSIGN_OR_RETURN(plan_, MigrationPlan::LoadExisting(directory_));
    plan_.flags.buffer_bytes = flags_.buffer_bytes.value_or(plan_.flags.buffer_bytes);
    plan_.flags.timeout_ms = flags_.timeout_ms.value_or(plan_.flags.timeout_ms);
    return {};
  }

  std::string StatePath() const { return directory_ + "/" + plan_.StateName(); }
  bool HasState() const { return files_->Exists(plan_.StateName()); }

  Result<std::string> IdentityOfClusters() const {
    RUTILE_ASSIGN_OR_RETURN(copy::Options options, CopyOptionsOf(plan_.flags));
    options.only_verifies = true;
    RUTILE_ASSIGN_OR_RETURN(const auto session, copy::Session::Open(options, /*follows=*/false));
    return session.identity;
  }

  // Expired keys count as a change too, since they could hide a write.
  Status CheckSourceIsUnchanged() const {
    RUTILE_ASSIGN_OR_RETURN(copy::Options options, CopyOptionsOf(plan_.flags));
    options.only_verifies = true;
    RUTILE_ASSIGN_OR_RETURN(const auto session, copy::Session::Open(options, /*follows=*/false));
    RUTILE_ASSIGN_OR_RETURN(const auto ranges, session.source->DivideAtRegions(options.range));
    RUTILE_ASSIGN_OR_RETURN(const auto now, session.source->ComputeChecksum(ranges, options.work));
    if (now == plan_.checksum) return {};
    return Status(
        Code::kFailedPrecondition,
        fmt::format("{}something else has written to {} since the cutover; nothing was written. "
                    "Pass --overwrite to discard such writes",
                    now && plan_.checksum.pairs > 0 ? "" : "no checksum shows whether ",
                    NameOfSide(plan_.flags.from)));
  }

  // The way back starts from the state of a finished copy, so a resumed run notices writes too.
  Status ReversePlan() {
    RUTILE_ASSIGN_OR_RETURN(const std::string forward, IdentityOfClusters());
    if (forward != plan_.identity) return RefuseOtherClusters();
    copy::State state;
    if (plan_.checksum.pairs > 0) state.destination = plan_.checksum;
    if (!flags_.copy.options.overwrites) RUTILE_RETURN_IF_ERROR(CheckSourceIsUnchanged());
    std::swap(plan_.flags.from, plan_.flags.to);
    plan_.is_way_back = true;
    plan_.has_switched = false;
    RUTILE_RETURN_IF_ERROR(Survey());
    state.identity = plan_.identity;
    RUTILE_RETURN_IF_ERROR(job::StateFile(process_, StatePath()).Save(copy::EncodeState(state)));
    return plan_.Save(directory_);
  }

  // Examines both sides, prints what it has found, and completes the plan.
  Status Survey() {
    RUTILE_ASSIGN_OR_RETURN(copy::Options options, CopyOptionsOf(plan_.flags));
    options.overwrites |= plan_.is_way_back;  // The old cluster is expected to have keys.
    RUTILE_ASSIGN_OR_RETURN(const migration::Survey survey, migration::TakeSurvey(options));
    plan_.identity = survey.identity;
    plan_.has_feed = survey.has_feed;
    plan_.has_ttls = survey.has_ttls;
    std::string text = fmt::format(
        "from: {}\nto: {}\nmethod: {}\nnot carried over:", survey.source, survey.destination,
        survey.has_feed ? "copy, and then follow the source's change feed"
                        : "repeated passes, because " + survey.why_no_feed);
    for (const std::string& item : survey.left_behind) text += "\n  - " + item;
    for (const std::string& warning : survey.warnings) text += "\nwarning: " + warning;
    const auto why_no_feed =
        survey.has_feed ? nlohmann::ordered_json() : nlohmann::ordered_json(survey.why_no_feed);
    Print(text, {{"phase", "checked"},
                 {"source", survey.source},
                 {"destination", survey.destination},
                 {"has_feed", survey.has_feed},
                 {"why_no_feed", why_no_feed},
                 {"not_carried_over", survey.left_behind},
                 {"warnings", survey.warnings}});
    return {};
  }

  // Returns the options for the next run. The command's overrides apply only to the first.
  Result<migration::Options> NextOptions() {
    if (!HasState()) {
      RUTILE_ASSIGN_OR_RETURN(const std::string identity, IdentityOfClusters());
      if (identity != plan_.identity) return RefuseOtherClusters();
    }
    migration::Options options{.has_feed = plan_.has_feed};
    RUTILE_ASSIGN_OR_RETURN(options.copy, CopyOptionsOf(plan_.flags));
    const bool is_first = !std::exchange(has_run_, true);
    options.copy.takes_over = is_first && flags_.copy.options.takes_over;
    options.copy.overwrites = is_first && flags_.copy.options.overwrites;
    options.copy.preserves_ttls = plan_.has_ttls && !flags_.copy.drops_ttls;
    options.copy.state_path = StatePath();
    progress_.Attach(&options.copy.work);
    options.follow = {.buffer_bytes = plan_.flags.buffer_bytes,
                      .on_status = FollowStatusPrinter(flags_.copy.as_json, progress_),
                      .on_failure = [this] { has_copy_failed_ = true; }};
    options.on_pass = [this](const copy::Totals& totals, Duration time) {
      Print(fmt::format("pass: read {} pairs, wrote {}, deleted {} keys; a cutover would pause the "
                        "writers for up to about {:.1f} s",
                        totals.pairs, totals.written_pairs, totals.deleted_keys, ToSeconds(time)),
            {{"phase", "pass"},
             {"pairs", totals.pairs},
             {"written_pairs", totals.written_pairs},
             {"deleted_keys", totals.deleted_keys},
             {"predicted_pause_ms", ToMilliseconds(time)}});
    };
    return options;
  }

  // Copies until a cutover succeeds.
  Status KeepCurrent() {
    progress_.PrintNote("to switch, leave this running, and run `rutile migrate cutover --dir " +
                        directory_ + "`");
    while (true) {
      RUTILE_RETURN_IF_ERROR(AwaitLock("cutover", Duration::max()).status());
      RUTILE_ASSIGN_OR_RETURN(const Lock turn, AwaitLock("turn", Duration::max()));
      RUTILE_RETURN_IF_ERROR(LoadPlan());
      if (plan_.has_switched) break;
      std::atomic<bool> has_yielded = false;
      job::Process::Thread poller = process_.Every(2 * kLockPollInterval, [&] {
        if (IsMigrationLockHeld(directory_, "cutover")) has_yielded = true;
        job::SetSuspended(has_yielded);
      });
      const Result<migration::Options> options = NextOptions();
      Status status = options.ok() ? migration::KeepCurrent(options.value()) : options.status();
      poller = nullptr;
      job::SetSuspended(false);
      const bool is_outage = job::IsTransient(status) && HasState();
      if (!(has_yielded || is_outage) || !process_.CheckStop().ok()) return status;
      progress_.PrintNote(has_yielded
                              ? "a cutover has taken over; this command goes on if that fails"
                              : fmt::format("warning: {}; retrying", status.message()));
      if (!has_yielded) RUTILE_RETURN_IF_ERROR(process_.Sleep(Seconds(2)));
    }
    progress_.PrintNote("the cutover has succeeded");
    return {};
  }

  Status StopWriters() {
    has_asked_to_stop_ = true;
    if (flags_.stop_command) {
      progress_.PrintNote("stopping the writers");
      // Its output goes to stderr, because stdout may carry JSON.
      const auto output = external::RealSystem().RunCommand("exec >&2\n" + *flags_.stop_command);
      if (output.ok()) return {};
      return Status(Code::kFailedPrecondition,
                    fmt::format("--stop-writers has failed: {}", output.status().message()));
    }
    progress_.PrintNote("Stop all writers of the source now. Then type `stopped` and press Enter.");
    for (pollfd input = {.fd = STDIN_FILENO, .events = POLLIN, .revents = 0};
         ::poll(&input, 1, 100) <= 0;) {
      RUTILE_RETURN_IF_ERROR(process_.CheckStop());
      if (has_copy_failed_) return Status(Code::kFailedPrecondition, "the copy has failed");
    }
    if (std::string answer; std::getline(std::cin, answer) && answer == "stopped") return {};
    return Status(Code::kFailedPrecondition, "the answer was not `stopped`");
  }

  void PrintSwitch(const migration::Switch& done) {
    Print(fmt::format("the destination equals the source; {} keys needed a repair, and the writers "
                      "have waited for {:.1f} s\nswitch now: start the application on {}",
                      done.repaired_keys, ToSeconds(done.pause), NameOfSide(plan_.flags.to)),
          {{"phase", "switch"},
           {"endpoints", plan_.flags.to.endpoints},
           {"repaired_keys", done.repaired_keys},
           {"pause_ms", ToMilliseconds(done.pause)}});
  }

  void Print(const std::string& text, const nlohmann::ordered_json& json) {
    progress_.Clear();
    PrintNow(flags_.copy.as_json ? DumpJson(json) : text);
  }

  const MigrateFlags& flags_;
  const std::string& directory_ = flags_.directory;
  job::Process& process_ = job::ThisProcess();
  const std::shared_ptr<FileSystem> files_ = process_.OpenDirectory(directory_);
  job::ProgressLine progress_;
  MigrationPlan plan_;
  bool has_run_ = false;
  std::atomic<bool> has_copy_failed_ = false;
  bool has_asked_to_stop_ = flags_.have_writers_stopped;
};

}  // namespace

void AddMigrate(CLI::App& app, int* exit_code) {
  CLI::App* parent = app.add_subcommand(
      "migrate", "Move a running application's keys from TiKV or Rutile, with a short pause");
  parent->require_subcommand(1);
  const auto flags = std::make_shared<MigrateFlags>();
  const auto add_plain = [&](const char* name, const char* what) {
    CLI::App* command = parent->add_subcommand(name, what);
    command->add_option("--dir", flags->directory, "Directory for the migration's plan and state")
        ->capture_default_str();
    command->add_flag("--json", flags->copy.as_json, "Print JSON");
    return command;
  };
  const auto add = [&](const char* name, const char* what, Status (MigrateCommand::*action)()) {
    CLI::App* command = add_plain(name, what);
    OnRun(*command, exit_code, [flags, action] { return (MigrateCommand(*flags).*action)(); });
    return command;
  };
  CLI::App* start = add("start", "Check both clusters, copy the keys, and keep them current",
                        &MigrateCommand::Start);
  AddCopyOptions(*start, flags->copy);
  start->add_flag("--dry-run", flags->copy.options.is_dry_run,
                  "Only list what would not carry over");
  OnRun(
      *add_plain("status", "Show the step reached, where the application belongs, and what to do"),
      exit_code, [flags] { return PrintMigrationStatus(flags->directory, flags->copy.as_json); });
  for (CLI::App* command :
       {add("cutover", "Stop the writers, verify the copy, and say when to switch",
            &MigrateCommand::CutOver),
        add("back", "Keep the old cluster current after a cutover, or switch back to it",
            &MigrateCommand::Back)}) {
    command
        ->add_option("--stop-writers", flags->stop_command,
                     "Cut over, and stop the application's writers with this shell command")
        ->type_name("COMMAND");
    command
        ->add_flag(
            "--writers-stopped", flags->have_writers_stopped,
            "Cut over with writers that have already stopped, which makes their pause longer")
        ->excludes("--stop-writers");
    command->add_flag(
        "--overwrite", flags->copy.options.overwrites,
        "Replace or delete the destination's keys wherever they differ from the source");
    command->add_flag("--take-over", flags->copy.options.takes_over,
                      "End another copy or restore that owns the destination's range");
    command
        ->add_option(
            "--timeout-ms", flags->timeout_ms,
            "Timeout for each request and for catching up (default: as for `migrate start`)")
        ->check(CLI::PositiveNumber);
    command->add_flag("--no-ttl", flags->copy.drops_ttls, "Neither copy nor compare TTLs");
    command
        ->add_option("--buffer-bytes", flags->buffer_bytes,
                     "Memory for changes that wait (default: as for `migrate start`)")
        ->check(CLI::Range(std::size_t{1} << 20, std::size_t{64} << 30));
  }
}

}  // namespace rutile::cmd
