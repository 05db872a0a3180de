// Implements `rutile job` and `rutile fence`. See docs/operate/jobs.md and fences.md.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "base/json.h"
#include "base/printable.h"
#include "cmd/commands.h"
#include "cmd/jobs/job_session.h"
#include "cmd/jobs/job_text.h"
#include "cmd/json_output.h"
#include "codec/reserved_keys.h"
#include "job/records.h"
#include "node/status/listed_fences.h"
#include "node/status/status_codec.h"
#include "transfer/cluster_jobs/job_table.h"
#include "transfer/cluster_jobs/scheduling.h"
#include "transfer/standby/failover.h"
#include "transfer/standby/standby_record.h"

namespace rutile::cmd {
namespace {

struct JobCommandFlags {
  ClientFlags client = {};
  std::string name = {};
  bool as_json = false;
  bool is_dry_run = false;
};

Status ListClusterJobs(const JobCommandFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<ClusterJob> jobs, cluster_job::ListJobs(session));
  RUTILE_RETURN_IF_ERROR(session.GetTimestamp().status());
  if (jobs.empty() && !flags.as_json) PrintLine("the cluster runs no jobs");
  PrintJobs(jobs, session.WallMillis(), flags.as_json);
  return {};
}

template <bool kIsPaused>
Status PauseClusterJob(const JobCommandFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(cluster_job::SetPaused(session, flags.name, kIsPaused));
  RUTILE_ASSIGN_OR_RETURN(const ClusterJob job, cluster_job::GetJob(session, flags.name));
  PrintJobs({job}, session.WallMillis(), flags.as_json);
  return {};
}

// Lets the GC of a canceled standby's primary advance again.
Status ReleaseFormerPrimary(ClientFlags flags, const Standby& record, ClientSession& session) {
  flags.endpoints = standby::PrimaryEndpoints(record);
  RUTILE_ASSIGN_OR_RETURN(const auto primary, ConnectForJob(flags, "the primary"));
  return standby::ReleasePrimary(*primary, session.id());
}

Status CancelClusterJob(const JobCommandFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const ClusterJob job, cluster_job::GetJob(session, flags.name));
  const std::string rest =
      job.has_backup()
          ? "the backups in " + Printable(job.backup().location()) + " stay"
          : "the keys may be inconsistent, and stay fenced until `rutile fence lift standby`";
  if (flags.is_dry_run)
    return PrintDryRun("cancel the job " + job.name() + "; " + rest, flags.as_json);
  if (job.has_backup()) {
    RUTILE_RETURN_IF_ERROR(cluster_job::CancelBackups(session, job));
  } else {
    RUTILE_RETURN_IF_ERROR(standby::Cancel(session));
    if (const Status error = ReleaseFormerPrimary(flags.client, job.standby(), session);
        !error.ok()) {
      PrintWarning("the primary's GC stays held back for up to a day: " +
                   std::string(error.message()));
    }
  }
  flags.as_json ? PrintJson(nlohmann::ordered_json{{"canceled", job.name()}})
                : PrintLine("canceled the job " + job.name() + "; " + rest);
  return {};
}

Result<std::vector<node::ListedFence>> FetchFences(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const job::Record record, job::ReadRecord(session, codec::kFencesKey));
  return node::ListFences(record.value_or(""));
}

Status PrintFences(const JobCommandFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<node::ListedFence> fences, FetchFences(session));
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  for (const node::ListedFence& fence : fences) {
    all.push_back(ParseJson<nlohmann::ordered_json>(ToJson(fence)));
    if (!flags.as_json) PrintLine(FormatFence(fence));
  }
  if (flags.as_json) PrintJson(nlohmann::ordered_json{{"fences", all}});
  if (!flags.as_json && fences.empty()) PrintLine("no keys are fenced");
  return {};
}

Status LiftFence(const JobCommandFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<node::ListedFence> fences, FetchFences(session));
  const auto fence = std::ranges::find(fences, flags.name, &node::ListedFence::name);
  if (fence == fences.end()) {
    return {Code::kNotFound,
            "there is no fence '" + Printable(flags.name) + "'; see `rutile fence list`"};
  }
  if (flags.name == codec::kStandbyFence &&
      standby::Describe(session).status().code() != Code::kNotFound) {
    return {Code::kFailedPrecondition,
            "this cluster is a standby; run `rutile standby promote`, or first `rutile job cancel "
            "standby`"};
  }
  if (flags.is_dry_run) return PrintDryRun("lift the fence " + FormatFence(*fence), flags.as_json);
  RUTILE_RETURN_IF_ERROR(fence::Lift(session, flags.name));
  flags.as_json ? PrintJson(nlohmann::ordered_json{{"lifted", flags.name}})
                : PrintLine("lifted the fence " + FormatFence(*fence));
  return {};
}

}  // namespace

void AddJob(CLI::App& app, int* exit_code) {
  CLI::App* parent =
      app.add_subcommand("job", "List, pause and cancel the jobs that the cluster runs");
  const auto flags = std::make_shared<JobCommandFlags>();
  const auto add = [&](const char* name, const char* what, auto action) {
    CLI::App* command = AddSessionCommand(*parent, name, what, flags, action, exit_code);
    command->add_option("NAME", flags->name, "Name of the job")->required();
    return command;
  };
  AddSessionCommand(*parent, "list", "Show each job with its node, its progress and its errors",
                    flags, ListClusterJobs, exit_code);
  add("pause", "Stop a job until it is resumed", &PauseClusterJob<true>);
  add("resume", "Let a paused job continue", &PauseClusterJob<false>);
  AddDryRun(*add("cancel", "End a job for good", &CancelClusterJob), &flags->is_dry_run);
}

void AddFence(CLI::App& app, int* exit_code) {
  CLI::App* parent =
      app.add_subcommand("fence", "List and lift the fences that keep writers from some keys");
  const auto flags = std::make_shared<JobCommandFlags>();
  AddSessionCommand(*parent, "list", "Show the fenced keys, and what each fence is for", flags,
                    PrintFences, exit_code);
  CLI::App* lift = AddSessionCommand(*parent, "lift", "Let applications write fenced keys again",
                                     flags, LiftFence, exit_code);
  lift->add_option("NAME", flags->name, "Name of the fence")->required();
  AddDryRun(*lift, &flags->is_dry_run);
}

}  // namespace rutile::cmd
