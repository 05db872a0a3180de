// Implements `rutile backup`, which creates, restores, verifies and prunes backups and runs the log
// backup. See docs/operate/backup.md.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <vector>

#include "base/json.h"
#include "cmd/backup/backup_events.h"
#include "cmd/backup/backup_text.h"
#include "cmd/backup/location_flags.h"
#include "cmd/client_session.h"
#include "cmd/commands.h"
#include "env/posix/allocator.h"
#include "job/posix/progress_line.h"
#include "job/posix/signals.h"
#include "placement/keyspace/keyspace.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/backup/create.h"
#include "transfer/backup/progress_records.h"
#include "transfer/backup/recorded_backup.h"
#include "transfer/backup/selection.h"
#include "transfer/formats/text.h"
#include "transfer/log_backup/log_backup.h"
#include "transfer/log_backup/log_backup_loop.h"
#include "transfer/repository/prune.h"
#include "transfer/repository/ranges.h"
#include "transfer/repository/verify.h"
#include "transfer/restore/restore.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

// The flags of all `rutile backup` subcommands. Each subcommand uses a subset.
struct BackupFlags {
  ClientFlags client = {.timeout_ms = 60'000};
  LocationFlags location = {};
  std::size_t jobs = 0;
  double mib_per_second = 0;
  std::string keys = "all";
  backup::CreateOptions create = {};
  backup::RestoreOptions restore = {};
  std::string at = {};
  std::string before = {};
  std::string format = "text";
  std::optional<std::uint64_t> id = {};
  backup::PruneOptions prune = {};
  bool quick_check = false;
  bool allow_empty = false;
  bool starts_over = false;
  std::string cluster_state = "auto";
  std::uint32_t every_seconds = 60;
  std::uint32_t checkpoint_seconds = 3;
  std::size_t buffer_bytes = backup::LogBackup::Options().buffer_bytes;
  bool is_dry_run = false;
  bool once = false;
  bool end = false;
  bool as_json = false;
};

// The context in which a `rutile backup` subcommand runs.
struct BackupJob {
  const BackupFlags& flags;
  backup::Repository& repository;
  job::ProgressLine& progress;
  job::WorkOptions work = {};
  std::shared_ptr<job::Cluster> cluster = {};  // Null until Connect() succeeds.
  std::optional<BackupEvents> events = {};     // Set by Begin().
  std::string result = {};                     // What the event log says about a successful job.

  Status Connect() {
    RUTILE_RETURN_IF_ERROR(CheckEndpointsAgree(flags.client));
    RUTILE_ASSIGN_OR_RETURN(cluster, backup::OpenCluster(*work.process, flags.client.ToOptions()));
    RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> nodes, backup::StoreAddresses(*cluster));
    if (flags.jobs == 0) work.threads = std::clamp<std::size_t>(2 * nodes.size(), 4, 32);
    return {};
  }
  // Records in the event log that `activity` starts. RunBackupCommand() records how it ends.
  void Begin(const char* activity) {
    if (!flags.is_dry_run) events.emplace(flags.client, activity, repository.storage().location());
  }
  // Prints a result. JSON takes one line, because a log backup has a result for each segment.
  void Print(const std::string& text, OrderedJson json) const {
    if (flags.is_dry_run) json["dry_run"] = true;
    progress.Clear();
    PrintLine(flags.as_json ? DumpJson(json) : text);
  }
};

backup::CheckDepth CheckDepthOf(const BackupFlags& flags) {
  return flags.quick_check ? backup::CheckDepth::kPresence : backup::CheckDepth::kChecksum;
}

Status CreateBackup(BackupJob& job) {
  RUTILE_RETURN_IF_ERROR(job.Connect());
  backup::CreateOptions options = job.flags.create;
  RUTILE_ASSIGN_OR_RETURN(
      options.scope, backup::RangesOf(*job.cluster, {.has_raw = job.flags.keys != "txn",
                                                     .has_transactional = job.flags.keys != "raw",
                                                     .keyspace = job.flags.client.keyspace}));
  // A new cluster may be empty, but a filter that matches nothing is probably a mistake.
  options.allows_empty =
      job.flags.allow_empty || (job.flags.keys == "all" && job.flags.client.keyspace.empty());
  options.check = CheckDepthOf(job.flags);
  options.work = job.work;
  job.Begin("backup");
  if (!job.flags.starts_over)
    RUTILE_RETURN_IF_ERROR(backup::CheckBackupsArePresent(*job.cluster, job.repository));
  RUTILE_ASSIGN_OR_RETURN(const BackupManifest manifest,
                          backup::CreateAndRecord(*job.cluster, job.repository, options));
  job.result = fmt::format("backup {}: {}", manifest.timestamp(), FormatBackupSize(manifest));
  job.Print(fmt::format("backup {} of {}: {}", manifest.timestamp(),
                        backup::FormatTimestamp(manifest.timestamp()), FormatBackupSize(manifest)),
            BackupJson(manifest));
  return backup::CheckNotDiverged(manifest.timestamp(), {manifest.diverged_regions().begin(),
                                                         manifest.diverged_regions().end()});
}

Status RunLogBackup(BackupJob& job) {
  RUTILE_RETURN_IF_ERROR(job.Connect());
  job.work.on_progress = [](const job::Progress&) {};
  backup::LogBackup log_backup(*job.cluster, job.repository,
                               {.span_bytes = job.flags.create.span_bytes,
                                .buffer_bytes = job.flags.buffer_bytes,
                                .work = job.work});
  job.Begin(job.flags.end ? "removal of a log backup" : "log backup");
  if (job.flags.end) {
    RUTILE_RETURN_IF_ERROR(log_backup.End(job.flags.is_dry_run));
    if (job.flags.is_dry_run) job.Print("would end the log backup", {});
    return {};
  }
  const auto print = [&job](const BackupManifest& segment) {
    const std::string until = backup::FormatTimestamp(segment.timestamp());
    std::set<std::uint64_t> diverged;
    backup::CollectDiverged(*job.cluster, {segment.scope().begin(), segment.scope().end()},
                            job.work, &diverged);
    OrderedJson json = BackupJson(segment);
    if (!diverged.empty()) {
      json["diverged_regions"] = diverged;
      const Status error = backup::CheckNotDiverged(segment.timestamp(), diverged);
      job.progress.PrintNote("warning: " + std::string(error.message()));
    }
    job.Print("archived up to " + until + ": " + FormatBackupSize(segment), std::move(json));
    return FlushOutput();
  };
  backup::LogBackupLoop loop(log_backup, *job.cluster, job.repository,
                             {.interval = Seconds(job.flags.every_seconds),
                              .checkpoint_interval = Seconds(job.flags.checkpoint_seconds),
                              .once = job.flags.once,
                              .on_segment = print,
                              .on_note = job.work.on_note});
  Status status = loop.Run();
  if (!loop.was_ended()) return status;
  // After a failure, a service manager would start the log backup again.
  job.result = status.message();
  job.progress.PrintNote(job.result);
  return {};
}

Status RestoreBackup(BackupJob& job) {
  backup::RestoreOptions options = job.flags.restore;
  backup::RestoreSelection& selection = options.selection;
  if (!job.flags.at.empty()) {
    RUTILE_ASSIGN_OR_RETURN(options.at, ParseRestorePoint(job.flags.at));
  } else if (!job.flags.before.empty()) {
    RUTILE_ASSIGN_OR_RETURN(const backup::RestorePoint limit,
                            ParseRestorePoint(job.flags.before, "--before"));
    options.at = backup::RestorePoint::Before(limit.latest);
  }
  options.is_at_a_time = (job.flags.at + job.flags.before).find(':') != std::string::npos;
  RUTILE_ASSIGN_OR_RETURN(const TextFormat format, ParseTextFormat(job.flags.format));
  std::vector<std::string*> keys = {&selection.prefix, &selection.range.lower,
                                    &selection.range.upper};
  if (selection.to_prefix) keys.push_back(&*selection.to_prefix);
  for (std::string* key : keys) {
    RUTILE_ASSIGN_OR_RETURN(*key, ParseBytes(format, *key));
  }
  if (selection.range.empty())
    return Status(Code::kInvalidArgument, "--end must be greater than --start");
  if (!selection.into_keyspace.empty()) {
    RUTILE_RETURN_IF_ERROR(placement::CheckKeyspaceName(selection.into_keyspace));
  }
  selection.keyspace = job.flags.client.keyspace;
  selection.has_raw = job.flags.keys != "txn";
  selection.has_transactional = job.flags.keys != "raw";
  posix::KeepFreedMemory();
  RUTILE_RETURN_IF_ERROR(job.Connect());
  options.work = job.work;
  options.is_dry_run = job.flags.is_dry_run;
  if (job.flags.cluster_state == "add") options.state = backup::StatePolicy::kAlways;
  if (job.flags.cluster_state == "skip") options.state = backup::StatePolicy::kNever;
  job.Begin("restore");
  RUTILE_ASSIGN_OR_RETURN(const backup::RestoreResult done,
                          backup::Restore(job.cluster, job.repository, options));
  std::string line =
      fmt::format("{} {} pairs, {}, as of {}", options.is_dry_run ? "would restore" : "restored",
                  done.pairs, FormatMebibytes(done.bytes), backup::FormatTimestamp(done.at));
  if (options.selection.has_raw && done.at != done.raw_at)
    line += "; raw keys as of " + backup::FormatTimestamp(done.raw_at);
  if (done.expired > 0) line += fmt::format("; {} had expired", done.expired);
  if (options.is_dry_run) line += fmt::format("; {} would replace other values", done.replaced);
  if (options.replaces) line += fmt::format("; in place of {} pairs", done.deleted);
  job.result = line;
  job.Print(line, {{"backup", std::to_string(done.backup)},
                   {"timestamp", std::to_string(done.at)},
                   {"time", backup::FormatTimestamp(done.at)},
                   {"raw_timestamp", std::to_string(done.raw_at)},
                   {"pairs", done.pairs},
                   {"bytes", done.bytes},
                   {"expired", done.expired}});
  return {};
}

Status VerifyBackups(BackupJob& job) {
  RUTILE_ASSIGN_OR_RETURN(const backup::VerifyReport report,
                          backup::Verify(job.repository, job.flags.id, job.work));
  const std::string text =
      report.damage.empty()
          ? fmt::format("whole: {} backups and {} segments of the archive, {}", report.backups,
                        report.segments, FormatMebibytes(report.bytes))
          : fmt::format("{}", fmt::join(report.damage, "\n"));
  job.Print(text, {{"backups", report.backups},
                   {"segments", report.segments},
                   {"bytes", report.bytes},
                   {"damage", report.damage}});
  if (report.damage.empty()) return {};
  return Status(Code::kCorruption,
                "found damage or gaps: " + report.damage.front() +
                    ". Create a new backup now with `rutile backup create --full`");
}

Status PruneBackups(BackupJob& job) {
  backup::PruneOptions options = job.flags.prune;
  options.is_dry_run = job.flags.is_dry_run;
  const std::string verb = options.is_dry_run ? "would remove" : "removed";
  options.check = CheckDepthOf(job.flags);
  options.work = job.work;
  RUTILE_ASSIGN_OR_RETURN(const backup::PruneResult pruned, backup::Prune(job.repository, options));
  if (pruned.unfinished) job.progress.PrintNote(verb + " an unfinished backup");
  job.Print(fmt::format("{} {} backups, {} segments of the archive and {} files", verb,
                        pruned.backups, pruned.segments, pruned.files),
            {{"backups", pruned.backups}, {"segments", pruned.segments}, {"files", pruned.files}});
  return {};
}

Status ListBackups(BackupJob& job) { return PrintBackups(job.repository, job.flags.as_json); }

Status RunBackupCommand(const BackupFlags& flags, Status (*action)(BackupJob&)) {
  job::ProgressLine progress;
  // A log backup has its own retries, and a prune must not delete long after it checked its lock.
  const bool is_patient = action != RunLogBackup && action != PruneBackups;
  RUTILE_ASSIGN_OR_RETURN(const auto repository,
                          flags.location.Open(is_patient ? &progress : nullptr));
  BackupJob job{.flags = flags, .repository = *repository, .progress = progress};
  if (flags.jobs > 0) job.work.threads = flags.jobs;
  job.work.bytes_per_second = static_cast<std::uint64_t>(flags.mib_per_second * (1 << 20));
  progress.Attach(&job.work);
  job::CatchSignals();
  Status status = action(job);
  if (job.events) job.events->RecordEnd(status, job.result);
  return status;
}

void AddThrottleOptions(CLI::App& command, BackupFlags& flags) {
  command
      .add_option(
          "--jobs", flags.jobs,
          "Number of concurrent jobs (default: two per node, from 4 to 32; 4 for verify and prune)")
      ->check(CLI::Range(1, 256));
  command
      .add_option("--rate-mib", flags.mib_per_second,
                  "Rate limit in MiB per second (default: unlimited)")
      ->check(CLI::Range(0.001, 1e6));
}

void AddScopeOptions(CLI::App& command, BackupFlags& flags) {
  flags.client.AddTo(command);
  AddThrottleOptions(command, flags);
  command.add_option("--keys", flags.keys, "Kind of keys to include: raw, transactional or all")
      ->check(CLI::IsMember({"all", "raw", "txn"}))
      ->capture_default_str();
  command.add_option("--keyspace", flags.client.keyspace,
                     "Include only this keyspace (default: all)");
}

void AddQuickCheck(CLI::App& command, BackupFlags& flags) {
  command.add_flag("--quick-check", flags.quick_check,
                   "Only check that earlier backup files exist, without verifying their checksums");
}

void AddPruneOptions(CLI::App& command, BackupFlags& flags) {
  command.add_option("--keep", flags.prune.keep, "Number of most recent backups to keep")
      ->check(CLI::PositiveNumber)
      ->required();
  command.add_flag("--keep-unfinished", flags.prune.keeps_unfinished,
                   "Keep an unfinished backup, so that `create` can resume it");
  command.add_flag("--allow-empty", flags.prune.allows_empty,
                   "Remove backups that have keys even if all newer ones are empty");
  AddDryRun(command, &flags.is_dry_run);
  AddQuickCheck(command, flags);
  AddThrottleOptions(command, flags);
}

void AddLogBackupOptions(CLI::App& command, BackupFlags& flags) {
  flags.client.AddTo(command);
  AddThrottleOptions(command, flags);
  command
      .add_option("--every-seconds", flags.every_seconds, "Interval between log backup segments")
      ->check(CLI::Range(1, 3600))
      ->capture_default_str();
  command
      .add_option("--checkpoint-seconds", flags.checkpoint_seconds,
                  "Interval at which new changes are saved between two segments")
      ->check(CLI::Range(1, 3600))
      ->capture_default_str();
  command
      .add_option("--buffer-bytes", flags.buffer_bytes,
                  "Memory for sorting the change feed; a larger transaction is copied by a scan")
      ->check(CLI::Range(std::size_t{64} << 10, std::size_t{64} << 30))
      ->capture_default_str();
  command.add_flag("--once", flags.once, "Write one segment, up to the current time, and exit");
  command.add_flag("--end", flags.end, "End the log backup and release its GC barrier");
  AddDryRun(command, &flags.is_dry_run);
  command.get_option("--dry-run")->needs("--end");
}

void AddRestoreOptions(CLI::App& command, BackupFlags& flags) {
  backup::RestoreSelection& selection = flags.restore.selection;
  AddScopeOptions(command, flags);
  command.add_option(
      "--at", flags.at,
      "Restore point: a backup id or, with a log backup, any time (2026-01-31T12:00:00Z), any "
      "timestamp, or `latest` (default: the newest backup)");
  command
      .add_option("--before", flags.before,
                  "Restore the newest state up to this time or timestamp, from the log backup if "
                  "there is one")
      ->excludes("--at");
  command.add_option("--into-keyspace", selection.into_keyspace,
                     "Restore into this keyspace instead of the original one");
  command.add_option("--prefix", selection.prefix, "Restore only keys with this prefix");
  command.add_option("--start", selection.range.lower,
                     "Start of the key range to restore (inclusive)");
  command.add_option("--end", selection.range.upper, "End of the key range to restore (exclusive)");
  command.add_option(
      "--to-prefix", selection.to_prefix,
      "Replace --prefix with this prefix in restored keys; without --prefix, prepend it");
  command
      .add_option("--format", flags.format, "Encoding of keys and prefixes: text, hex or escaped")
      ->capture_default_str();
  command.add_flag(
      "--overwrite", flags.restore.overwrites,
      "Restore even if the target range is not empty; keys that are not in the backup are kept");
  command
      .add_flag("--replace", flags.restore.replaces,
                "Make the selected prefix, range or keyspace equal to the backup, which deletes "
                "newer keys")
      ->excludes("--overwrite");
  command
      .add_option("--cluster-state", flags.cluster_state,
                  "When to add the backup's users, settings, rules, limits and resource groups: "
                  "auto (in a full restore into an empty cluster), add, or skip, which also drops "
                  "the keys' access control")
      ->check(CLI::IsMember({"auto", "add", "skip"}))
      ->capture_default_str();
  command.add_flag("--take-over", flags.restore.takes_over,
                   "End another copy or restore that owns the target range");
  AddDryRun(command, &flags.is_dry_run);
  command
      .add_option("--region-bytes", flags.restore.region_bytes,
                  "Pre-split the target range into regions of this size")
      ->check(CLI::PositiveNumber)
      ->capture_default_str();
}

}  // namespace

void AddBackup(CLI::App& app, int* exit_code) {
  CLI::App* parent =
      app.add_subcommand("backup", "Back up to and restore from a directory or a bucket");
  parent->require_subcommand(1);
  const auto flags = std::make_shared<BackupFlags>();
  const auto add = [&](const char* name, const char* what, Status (*action)(BackupJob&)) {
    CLI::App* command = parent->add_subcommand(name, what);
    command
        ->add_option("LOCATION", flags->location.path,
                     "Backup location: a local directory, s3://BUCKET/PREFIX, gcs://BUCKET/PREFIX "
                     "or azure://CONTAINER/PREFIX")
        ->required();
    command->add_flag("--json", flags->as_json, "Print JSON");
    flags->location.AddTo(*command);
    OnRun(*command, exit_code, [flags, action] { return RunBackupCommand(*flags, action); });
    return command;
  };
  const auto files = [&](CLI::App* command) {
    command
        ->add_option("--file-bytes", flags->create.span_bytes,
                     "Target size of the key-value data in one backup file")
        ->check(CLI::Range(1 << 10, 256 << 20))
        ->capture_default_str();
  };
  CLI::App* create =
      add("create", "Create a backup; after the first one, backups are incremental", CreateBackup);
  AddScopeOptions(*create, *flags);
  create->add_flag("--full", flags->create.is_full,
                   "Create a full backup that shares no files with earlier ones");
  create->add_flag("--allow-empty", flags->allow_empty,
                   "Succeed even if --keys and --keyspace match no key");
  create->add_flag("--start-over", flags->starts_over,
                   "Accept a location from which this cluster's earlier backups have vanished");
  AddQuickCheck(*create, *flags);
  files(create);
  AddBackupSchedule(*parent, exit_code);
  AddRestoreOptions(*add("restore", "Restore a backup into a cluster", RestoreBackup), *flags);
  add("list", "List the backups and the time that the log backup covers", ListBackups);
  CLI::App* verify =
      add("verify", "Check every file that a restore needs, without connecting to a cluster",
          VerifyBackups);
  verify->add_option("--backup", flags->id, "Verify only the backup with this id");
  AddThrottleOptions(*verify, *flags);
  CLI::App* archive =
      add("archive", "Run a continuous log backup for point-in-time recovery (PITR)", RunLogBackup);
  AddLogBackupOptions(*archive, *flags);
  files(archive);
  AddPruneOptions(
      *add("prune", "Delete old backups and the files that only they need", PruneBackups), *flags);
}

}  // namespace rutile::cmd
