// Implements `rutile backup schedule`. See docs/operate/backup.md.

#include <CLI/CLI.hpp>
#include <filesystem>
#include <memory>
#include <string>

#include "base/printable.h"
#include "cmd/backup/location_flags.h"
#include "cmd/commands.h"
#include "cmd/jobs/job_session.h"
#include "cmd/jobs/job_text.h"
#include "cmd/secure/cluster_directory.h"
#include "transfer/backup/progress_records.h"
#include "transfer/cluster_jobs/job_table.h"
#include "transfer/cluster_jobs/scheduling.h"
#include "transfer/restore/state_restore.h"
#include "transfer/standby/standby_record.h"

namespace rutile::cmd {
namespace {

constexpr std::uint64_t kScheduleDaySeconds = 86'400;

struct ScheduleFlags {
  ClientFlags client = {.timeout_ms = kJobTimeoutMs};
  LocationFlags location = {};
  std::string name = "backup";
  std::uint64_t every_seconds = kScheduleDaySeconds;
  std::uint64_t keep_seconds = 14 * kScheduleDaySeconds;
  std::uint64_t verify_seconds = 7 * kScheduleDaySeconds;
  std::uint64_t segment_seconds = 60;
  double mib_per_second = 0;
  bool skips_raw_history = false;
  bool starts_over = false;
  bool as_json = false;
};

BackupSchedule ScheduleOfFlags(const ScheduleFlags& flags) {
  BackupSchedule schedule;
  schedule.set_location(flags.location.Normalized());
  schedule.set_endpoint(flags.location.bucket.endpoint);
  schedule.set_region(flags.location.bucket.region);
  if (const std::string& keys = flags.location.encryption_key_file; !keys.empty()) {
    std::error_code ignored;
    schedule.set_key_file(std::filesystem::absolute(keys, ignored).string());
  }
  schedule.set_interval_seconds(flags.every_seconds);
  schedule.set_retention_seconds(flags.keep_seconds);
  schedule.set_verify_seconds(flags.verify_seconds);
  schedule.set_segment_seconds(flags.segment_seconds);
  schedule.set_bytes_per_second(static_cast<std::uint64_t>(flags.mib_per_second * (1 << 20)));
  return schedule;
}

Status RunSchedule(const ScheduleFlags& flags) {
  RUTILE_RETURN_IF_ERROR(ClusterDirectory::CheckName(flags.name).WithContext("--name"));
  if (flags.name == standby::kJobName)
    return {Code::kInvalidArgument, "--name: standby is reserved"};
  RUTILE_ASSIGN_OR_RETURN(const auto cluster, ConnectForJob(flags.client));
  ReportedWork work;
  const BackupSchedule schedule = ScheduleOfFlags(flags);
  RUTILE_RETURN_IF_ERROR(cluster_job::CheckSchedule(*cluster, flags.name, schedule));
  if (!flags.skips_raw_history) {
    RUTILE_RETURN_IF_ERROR(backup::EnableRawHistory(*cluster, work.options()));
  }
  if (flags.starts_over)
    RUTILE_RETURN_IF_ERROR(backup::ForgetBackups(*cluster, schedule.location()));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t began, cluster->GetTimestamp());
  RUTILE_RETURN_IF_ERROR(cluster_job::ScheduleBackups(*cluster, flags.name, schedule));
  // A checkpoint proves that a node can write to the location.
  const auto has_written = [&](const ClusterJob& job) -> Result<bool> {
    if (!job.errors().empty() || !job.has_runner()) return false;
    return backup::HasLogReached(*cluster, schedule.location(), began);
  };
  const Result<ClusterJob> job =
      cluster_job::AwaitJob(*cluster, flags.name, has_written, /*heeds_errors=*/true);
  RUTILE_RETURN_IF_ERROR(
      job.status().WithContext("the job is stored and retries until `rutile job cancel " +
                               flags.name + "`, but does not work yet"));
  PrintJobs({job.value()}, cluster->WallMillis(), flags.as_json);
  return {};
}

}  // namespace

void AddBackupSchedule(CLI::App& backup, int* exit_code) {
  CLI::App* command = backup.add_subcommand(
      "schedule", "Have the cluster back itself up, with a log backup, retention and verification");
  const auto flags = std::make_shared<ScheduleFlags>();
  command
      ->add_option("LOCATION", flags->location.path,
                   "Backup location: a directory that all nodes share, s3://BUCKET/PREFIX, "
                   "gcs://BUCKET/PREFIX or azure://CONTAINER/PREFIX")
      ->required();
  flags->client.AddTo(*command);
  const auto add_period = [command](const char* name, std::uint64_t& seconds, const char* what,
                                    std::uint64_t max) {
    command->add_option(name, seconds, what)
        ->check(CLI::Range(std::uint64_t{1}, max))
        ->capture_default_str();
  };
  constexpr std::uint64_t kMaxPeriod = 3650 * kScheduleDaySeconds;
  add_period("--every-seconds", flags->every_seconds, "Interval between backups", kMaxPeriod);
  add_period("--keep-seconds", flags->keep_seconds, "Age up to which any time can be restored",
             kMaxPeriod);
  add_period("--verify-every-seconds", flags->verify_seconds,
             "Interval at which all files are read and checked", kMaxPeriod);
  add_period("--segment-seconds", flags->segment_seconds, "Interval between log backup segments",
             3600);
  command->add_option("--name", flags->name, "Name of the job")->capture_default_str();
  command
      ->add_option("--rate-mib", flags->mib_per_second,
                   "Rate limit in MiB per second (default: unlimited)")
      ->check(CLI::Range(0.001, 1e6));
  command->add_option("--s3-endpoint,--storage-endpoint", flags->location.bucket.endpoint,
                      "URL of the bucket's server (default: as in the nodes' environment)");
  command->add_option("--s3-region", flags->location.bucket.region,
                      "AWS region of the bucket (default: as in the nodes' environment)");
  command
      ->add_option("--encryption-key-file", flags->location.encryption_key_file,
                   "Path at which every node has the keys that encrypt the backups")
      ->envname("RUTILE_BACKUP_KEY_FILE");
  command->add_flag(
      "--no-raw-history", flags->skips_raw_history,
      "Do not turn raw-history on; raw keys can then be restored only as of a backup");
  command->add_flag("--start-over", flags->starts_over,
                    "Accept a location from which this cluster's earlier backups have vanished");
  command->add_flag("--json", flags->as_json, "Print JSON");
  OnRun(*command, exit_code, [flags] { return RunSchedule(*flags); });
}

}  // namespace rutile::cmd
