// Implements `rutile rollback` and `rutile delete-range --txn`. See docs/operate/rollback.md.

#include "cmd/jobs/rollback_command.h"

#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "cmd/backup/backup_text.h"
#include "cmd/backup/location_flags.h"
#include "cmd/commands.h"
#include "cmd/jobs/job_session.h"
#include "cmd/json_output.h"
#include "transfer/backup/selection.h"
#include "transfer/formats/text.h"
#include "transfer/repository/wall_times.h"
#include "transfer/rollback/rollback.h"

namespace rutile::cmd {
namespace {

struct RollbackFlags {
  ClientFlags client = {.timeout_ms = kJobTimeoutMs};
  LocationFlags location = {};
  std::string to = {};
  std::string prefix = {};
  std::string format = "text";
  std::string keys = "all";
  bool is_dry_run = false;
  bool as_json = false;
};

struct RollbackReport {
  std::uint64_t timestamp = 0;
  rollback::Outcome outcome = {};
  std::string undo_flags = {};  // What the command that undoes it needs besides the timestamp.
};

Status CheckRollbackTime(job::Cluster& cluster, std::uint64_t timestamp,
                         const job::WorkOptions& work) {
  RUTILE_RETURN_IF_ERROR(cluster.GetTimestamp().status());
  RUTILE_ASSIGN_OR_RETURN(const codec::ClockErrors errors, backup::FetchClockErrors(cluster));
  const auto doubt =
      backup::FindTimeDoubt(errors, client::PhysicalMillis(client::Timestamp(timestamp)));
  if (doubt && doubt->is_serious) {
    return {Code::kOutOfRange, doubt->text + ". Nothing was changed; give a timestamp instead"};
  }
  if (doubt) work.on_note("warning: " + doubt->text);
  return {};
}

Result<RollbackReport> RollBackFromVersions(const RollbackFlags& flags,
                                            const std::shared_ptr<job::Cluster>& cluster,
                                            const backup::KeySelection& keys,
                                            std::uint64_t timestamp, const job::WorkOptions& work) {
  if (flags.to == "latest")
    return Status(Code::kInvalidArgument, "--to latest needs a backup, with --from");
  if (flags.to.find(':') != std::string::npos)
    RUTILE_RETURN_IF_ERROR(CheckRollbackTime(*cluster, timestamp, work));
  rollback::Options options{.is_dry_run = flags.is_dry_run, .work = work};
  RUTILE_ASSIGN_OR_RETURN(options.ranges, backup::RangesOf(*cluster, keys));
  RUTILE_ASSIGN_OR_RETURN(const rollback::Outcome outcome,
                          rollback::ReturnTo(cluster, timestamp, options));
  return RollbackReport{.timestamp = timestamp, .outcome = outcome};
}

Result<RollbackReport> RollBackFromBackup(const RollbackFlags& flags,
                                          const std::shared_ptr<job::Cluster>& cluster,
                                          const backup::KeySelection& keys,
                                          const std::string& prefix,
                                          const backup::RestorePoint& point, ReportedWork& work) {
  RUTILE_ASSIGN_OR_RETURN(const auto repository, flags.location.Open(&work.progress()));
  const backup::RestoreOptions options{.at = point,
                                       .is_at_a_time = flags.to.find(':') != std::string::npos,
                                       .selection = {.has_raw = keys.has_raw,
                                                     .has_transactional = keys.has_transactional,
                                                     .keyspace = keys.keyspace,
                                                     .prefix = prefix},
                                       .replaces = true,
                                       .is_rollback = true,
                                       .is_dry_run = flags.is_dry_run,
                                       .work = work.options()};
  RUTILE_ASSIGN_OR_RETURN(const backup::RestoreResult done,
                          backup::Restore(cluster, *repository, options));
  if (keys.has_raw && done.raw_at != done.at) {
    work.options().on_note("warning: without raw history, raw keys are as of " +
                           backup::FormatTimestamp(done.raw_at));
  }
  return RollbackReport{.timestamp = done.at,
                        .outcome = {.pairs = done.pairs,
                                    .written = done.pairs,
                                    .deleted = done.deleted,
                                    .undo_timestamp = done.undo_timestamp},
                        .undo_flags =
                            " once a log backup has passed that, or for the transactional keys, "
                            "with --keys txn and without --from"};
}

void PrintRollback(const RollbackFlags& flags, const RollbackReport& report) {
  const rollback::Outcome& done = report.outcome;
  const std::string time = backup::FormatTimestamp(report.timestamp);
  if (flags.as_json) {
    return PrintJson(nlohmann::ordered_json{{"timestamp", std::to_string(report.timestamp)},
                                            {"time", time},
                                            {"pairs", done.pairs},
                                            {"written", done.written},
                                            {"deleted", done.deleted},
                                            {"undo_timestamp", std::to_string(done.undo_timestamp)},
                                            {"dry_run", flags.is_dry_run}});
  }
  if (flags.is_dry_run) {
    return PrintLine(
        fmt::format("would roll back to {}: write {} keys and delete {}, which leaves {}", time,
                    done.written, done.deleted, done.pairs));
  }
  PrintLine(fmt::format("rolled back to {}: wrote {} keys, deleted {}, and verified all {}", time,
                        done.written, done.deleted, done.pairs));
  if (done.undo_timestamp == 0) return;
  PrintLine(fmt::format("to undo this, repeat the command with --to {}{}", done.undo_timestamp,
                        report.undo_flags));
}

Status RunRollback(const RollbackFlags& flags) {
  if (flags.prefix.empty() && flags.client.keyspace.empty()) {
    return {Code::kInvalidArgument, "name the application's keys with --prefix or --keyspace"};
  }
  RUTILE_ASSIGN_OR_RETURN(const backup::RestorePoint point, ParseRestorePoint(flags.to, "--to"));
  RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(flags.format));
  RUTILE_ASSIGN_OR_RETURN(const std::string prefix, ParseBytes(format, flags.prefix));
  const backup::KeySelection keys{.has_raw = flags.keys != "txn",
                                  .has_transactional = flags.keys != "raw",
                                  .keyspace = flags.client.keyspace,
                                  .range = KeyRange::WithPrefix(prefix)};
  RUTILE_ASSIGN_OR_RETURN(const auto cluster, ConnectForJob(flags.client));
  ReportedWork work;
  RUTILE_ASSIGN_OR_RETURN(
      const RollbackReport report,
      flags.location.path.empty()
          ? RollBackFromVersions(flags, cluster, keys, point.latest, work.options())
          : RollBackFromBackup(flags, cluster, keys, prefix, point, work));
  work.progress().Clear();
  PrintRollback(flags, report);
  return {};
}

}  // namespace

Status DeleteTransactionalKeys(const ClientFlags& flags, const KeyRange& range, bool is_dry_run) {
  RUTILE_ASSIGN_OR_RETURN(const auto cluster, ConnectForJob(flags));
  ReportedWork work;
  rollback::Options options{.is_dry_run = is_dry_run, .work = work.options()};
  RUTILE_ASSIGN_OR_RETURN(
      options.ranges,
      backup::RangesOf(*cluster, {.has_raw = false, .keyspace = flags.keyspace, .range = range}));
  RUTILE_ASSIGN_OR_RETURN(const rollback::Outcome done, rollback::Delete(cluster, options));
  work.progress().Clear();
  if (is_dry_run) return PrintDryRun(fmt::format("delete {} transactional keys", done.deleted));
  PrintLine(
      fmt::format("deleted {} transactional keys; to undo this, run `rutile rollback --keys txn "
                  "--to {}` with their --prefix or --keyspace",
                  done.deleted, done.undo_timestamp));
  return {};
}

void AddRollback(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "rollback", "Return a prefix or a keyspace to an earlier time, while other applications run");
  const auto flags = std::make_shared<RollbackFlags>();
  flags->client.AddTo(*command);
  command->add_option("--to", flags->to, "Time (2026-01-31T12:00:00Z) or timestamp to return to")
      ->required();
  command->add_option("--prefix", flags->prefix, "Roll back the keys with this prefix");
  command->add_option("--keyspace", flags->client.keyspace,
                      "Roll back this keyspace, or the prefix in it");
  command->add_option("--keys", flags->keys, "Kind of keys to roll back: raw, transactional or all")
      ->check(CLI::IsMember({"all", "raw", "txn"}))
      ->capture_default_str();
  command
      ->add_option(
          "--from", flags->location.path,
          "Backup location to take the keys from (default: the versions that the cluster retains)")
      ->type_name("LOCATION");
  flags->location.AddTo(*command);
  AddFormat(*command, &flags->format, "--prefix");
  command->add_flag("--json", flags->as_json, "Print JSON");
  AddDryRun(*command, &flags->is_dry_run);
  OnRun(*command, exit_code, [flags] { return RunRollback(*flags); });
}

}  // namespace rutile::cmd
