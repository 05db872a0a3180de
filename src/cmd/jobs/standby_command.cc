// Implements `rutile standby`. See docs/operate/standby.md.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "cmd/commands.h"
#include "cmd/jobs/job_session.h"
#include "cmd/jobs/job_text.h"
#include "cmd/json_output.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/cluster_jobs/job_table.h"
#include "transfer/repository/repository.h"
#include "transfer/standby/failover.h"
#include "transfer/standby/standby_record.h"

namespace rutile::cmd {
namespace {

struct StandbyFlags {
  ClientFlags client = {.timeout_ms = kJobTimeoutMs};
  std::string primary = {};
  bool overwrites = false;
  bool is_dry_run = false;
  bool as_json = false;
};

// Both clusters accept the same credentials.
Result<standby::Site> ConnectToPrimary(ClientFlags flags, const std::string& endpoints) {
  flags.endpoints = endpoints;
  const Result<std::shared_ptr<job::Cluster>> cluster = ConnectForJob(flags, "--primary");
  RUTILE_RETURN_IF_ERROR(cluster.status().WithContext("the primary"));
  return standby::Site{cluster.value(), flags.EndpointList()};
}

std::string DescribeStart(standby::Beginning beginning, const std::string& standby,
                          const std::string& primary) {
  if (beginning == standby::Beginning::kResumed) {
    return fmt::format("let {} go on following {}", standby, primary);
  }
  return fmt::format("fence {}, and replace its {}users and settings with those of {}", standby,
                     beginning == standby::Beginning::kOverwritten ? "keys, " : "", primary);
}

Status StartStandby(const StandbyFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto cluster, ConnectForJob(flags.client));
  RUTILE_ASSIGN_OR_RETURN(const standby::Site primary,
                          ConnectToPrimary(flags.client, flags.primary));
  ReportedWork work;
  if (flags.is_dry_run) {
    RUTILE_ASSIGN_OR_RETURN(
        const standby::Beginning beginning,
        standby::CheckCanStart(primary, cluster, flags.overwrites, work.options()));
    RUTILE_ASSIGN_OR_RETURN(const auto own, backup::StoreAddresses(*cluster));
    return PrintDryRun(
        DescribeStart(beginning, fmt::format("{}", fmt::join(own, ",")), flags.primary),
        flags.as_json);
  }
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t began, primary.cluster->GetTimestamp());
  RUTILE_RETURN_IF_ERROR(standby::Start(primary, cluster, flags.overwrites, work.options()));
  const auto has_connected = [began](const ClusterJob& job) -> Result<bool> {
    return job.standby().state_timestamp() > began;
  };
  const Result<ClusterJob> job =
      cluster_job::AwaitJob(*cluster, standby::kJobName, has_connected, /*heeds_errors=*/true);
  RUTILE_RETURN_IF_ERROR(job.status().WithContext(
      "the job is stored and retries until `rutile job cancel standby`, but does not work yet"));
  PrintJobs({job.value()}, cluster->WallMillis(), flags.as_json);
  return {};
}

void PrintPromotion(const std::string& text, const standby::Promotion& done, bool as_json) {
  if (!as_json) return PrintLine(text);
  PrintJson(nlohmann::ordered_json{{"timestamp", std::to_string(done.timestamp)},
                                   {"time", backup::FormatTimestamp(done.timestamp)},
                                   {"raw_timestamp", std::to_string(done.raw_timestamp)},
                                   {"raw_time", backup::FormatTimestamp(done.raw_timestamp)},
                                   {"pause_ms", ToMilliseconds(done.pause)}});
}

std::string DescribePromotion(const standby::Promotion& promotion) {
  return fmt::format("all transactions up to {} and all raw writes up to {}",
                     backup::FormatTimestamp(promotion.timestamp),
                     backup::FormatTimestamp(promotion.raw_timestamp));
}

Status PromoteStandby(const StandbyFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto cluster, ConnectForJob(flags.client));
  if (flags.is_dry_run) {
    RUTILE_ASSIGN_OR_RETURN(const Standby record, standby::Describe(*cluster));
    RUTILE_ASSIGN_OR_RETURN(const standby::Promotion preview, standby::Preview(record));
    return PrintDryRun("promote this cluster, with " + DescribePromotion(preview), flags.as_json);
  }
  ReportedWork work;
  RUTILE_ASSIGN_OR_RETURN(const standby::Promotion done, standby::Promote(cluster, work.options()));
  work.progress().Clear();
  PrintPromotion(
      "promoted: this cluster accepts writes, and has " + DescribePromotion(done) +
          "\nThe old primary was not changed. If it still runs, keep applications away from it.",
      done, flags.as_json);
  return {};
}

Status SwitchStandby(const StandbyFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const auto cluster, ConnectForJob(flags.client));
  RUTILE_ASSIGN_OR_RETURN(const Standby record, standby::Describe(*cluster));
  const std::string endpoints =
      flags.primary.empty() ? standby::PrimaryEndpoints(record) : flags.primary;
  const Result<standby::Site> primary = ConnectToPrimary(flags.client, endpoints);
  RUTILE_RETURN_IF_ERROR(primary.status().WithContext(
      "a switch needs both clusters; without the primary, run `rutile standby promote`"));
  if (flags.is_dry_run) {
    if (record.phase() == Standby::FOLLOWING) {
      RUTILE_RETURN_IF_ERROR(standby::CheckCanSwitch(*primary.value().cluster, *cluster));
    }
    return PrintDryRun(
        "fence " + endpoints + ", promote this cluster, and make that one its standby",
        flags.as_json);
  }
  RUTILE_ASSIGN_OR_RETURN(const auto own, backup::StoreAddresses(*cluster));
  ReportedWork work;
  RUTILE_ASSIGN_OR_RETURN(const standby::Promotion done,
                          standby::Switch(primary.value(), {cluster, own}, work.options()));
  work.progress().Clear();
  PrintPromotion(fmt::format("switched: this cluster accepts writes and has lost none; {} is its "
                             "standby. Writes paused for {:.1f} s",
                             endpoints, ToSeconds(done.pause)),
                 done, flags.as_json);
  return {};
}

}  // namespace

void AddStandby(CLI::App& app, int* exit_code) {
  CLI::App* parent =
      app.add_subcommand("standby", "Keep this cluster equal to another, and fail over to it");
  parent->require_subcommand(1);
  const auto flags = std::make_shared<StandbyFlags>();
  const auto add = [&](const char* name, const char* what, Status (*action)(const StandbyFlags&)) {
    CLI::App* command = parent->add_subcommand(name, what);
    flags->client.AddTo(*command);
    command->add_flag("--json", flags->as_json, "Print JSON");
    OnRun(*command, exit_code, [flags, action] { return action(*flags); });
    return command;
  };
  CLI::App* start =
      add("start", "Make the cluster at --endpoint follow a primary and reject other writes",
          StartStandby);
  start->add_option("--primary", flags->primary, "Nodes of the cluster to follow, as host:port,...")
      ->required();
  start->add_flag("--overwrite", flags->overwrites,
                  "Replace this cluster's keys with the primary's; only differences are written");
  AddDryRun(*start, &flags->is_dry_run);
  AddDryRun(*add("promote", "Make the standby accept writes, without the primary", PromoteStandby),
            &flags->is_dry_run);
  CLI::App* swap =
      add("switch", "Fence the primary, promote the standby without a loss, and reverse the two",
          SwitchStandby);
  swap->add_option("--primary", flags->primary,
                   "Nodes of the primary (default: those that the standby knows)");
  AddDryRun(*swap, &flags->is_dry_run);
}

}  // namespace rutile::cmd
