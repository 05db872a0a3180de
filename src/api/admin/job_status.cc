#include "api/admin/job_status.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <string>

#include "base/diagnostics/log.h"
#include "base/printable.h"
#include "base/units.h"
#include "codec/reserved_keys.h"
#include "mvcc/types.h"

namespace rutile::rpc {
namespace {

constexpr std::uint64_t kRunnerSilenceMs = 10'000;  // A runner's lease has ended by then.
constexpr std::uint64_t kMaxTakeoverMs = 30'000;
constexpr std::uint64_t kMaxStandbyLagMs = 60'000;
constexpr std::size_t kMaxJobErrorBytes = 1024;

std::uint64_t MillisSince(std::uint64_t then_ms, std::uint64_t now_ms) {
  return now_ms - std::min(then_ms, now_ms);
}

std::string PeriodText(std::uint64_t seconds) {
  return FormatDuration(
      Seconds(static_cast<std::int64_t>(std::min<std::uint64_t>(seconds, UINT32_MAX))));
}

void DescribeSchedule(const ClusterJob& job, node::ListedJob* listed) {
  const BackupSchedule& schedule = job.backup();
  listed->kind = "backup";
  listed->target = Printable(schedule.location());
  listed->verified_seconds = job.verified_ms() / 1000;
  listed->summary = fmt::format(
      "backs up to {} every {}, keeps {}; {}", listed->target,
      PeriodText(schedule.interval_seconds()), PeriodText(schedule.retention_seconds()),
      job.verified_ms() == 0 ? "not verified yet" : "verified " + FormatUtcTime(job.verified_ms()));
}

void DescribeStandby(const Standby& standby, std::uint64_t now_ms, node::ListedJob* listed) {
  listed->kind = "standby";
  listed->target = Printable(fmt::format("{}", fmt::join(standby.endpoints(), ",")));
  if (standby.phase() != Standby::FOLLOWING) listed->state = "promoting";
  if (!standby.raw().is_complete() || !standby.transactional().is_complete()) {
    listed->summary = "copies all keys from " + listed->target;
    return;
  }
  const std::uint64_t checkpoint =
      std::min({standby.raw().checkpoint(), standby.transactional().checkpoint(),
                standby.fallback_timestamp() != 0 ? standby.fallback_checkpoint() : UINT64_MAX});
  listed->checkpoint_ms = mvcc::PhysicalMillis(mvcc::Timestamp(checkpoint));
  listed->summary = fmt::format(
      "follows {}, up to {}, {:.1f} s behind", listed->target, FormatUtcTime(listed->checkpoint_ms),
      static_cast<double>(MillisSince(listed->checkpoint_ms, now_ms)) / 1000);
}

}  // namespace

std::vector<ClusterJob> ReadClusterJobs(const placement::EtcdStore& values) {
  std::vector<ClusterJob> jobs;
  values.Visit(placement::EtcdKeyRange::WithPrefix(codec::kClusterJobPrefix),
               placement::EtcdStore::kNewest, [&jobs](const placement::EtcdKeyValuePtr& pair) {
                 if (!jobs.emplace_back().ParseFromString(pair->value)) jobs.pop_back();
                 return true;
               });
  return jobs;
}

node::ListedJob DescribeJob(const ClusterJob& job, std::uint64_t now_ms) {
  node::ListedJob listed{.name = Printable(job.name()),
                         .state = job.is_paused() ? "paused" : "waiting"};
  if (!job.is_paused() && job.has_runner() &&
      MillisSince(job.updated_ms(), now_ms) < kRunnerSilenceMs) {
    listed.state = "running";
    listed.node = Printable(job.runner().node());
  }
  for (const auto& [activity, error] :
       std::map<std::string, std::string>(job.errors().begin(), job.errors().end())) {
    listed.errors.push_back(Printable(fmt::format("{}: {}", activity, error), kMaxJobErrorBytes));
  }
  if (job.has_backup()) DescribeSchedule(job, &listed);
  if (job.has_standby()) DescribeStandby(job.standby(), now_ms, &listed);
  return listed;
}

std::vector<node::ListedJob> DescribeJobs(const placement::EtcdStore& values,
                                          std::uint64_t now_ms) {
  std::vector<node::ListedJob> listed;
  for (const ClusterJob& job : ReadClusterJobs(values)) listed.push_back(DescribeJob(job, now_ms));
  return listed;
}

std::vector<Problem> FindJobProblems(const ClusterJob& job, std::uint64_t now_ms) {
  const node::ListedJob listed = DescribeJob(job, now_ms);
  const auto warn = [&](const char* kind, const std::string& what, std::string action) {
    return std::vector<Problem>{{.kind = kind,
                                 .severity = Problem::Severity::kWarning,
                                 .what = "the job " + listed.name + " " + what,
                                 .action = std::move(action)}};
  };
  if (listed.state == "promoting") {
    return warn("job_stopped", "is being promoted", "if that command has failed, run it again");
  }
  if (job.is_paused())
    return warn("job_stopped", "is paused", "run `rutile job resume " + listed.name + "`");
  if (!listed.errors.empty()) {
    return warn("job_failing", "has an error in " + listed.errors.front(),
                "fix the cause; the job retries by itself");
  }
  if (MillisSince(job.updated_ms(), now_ms) > kMaxTakeoverMs) {
    return warn("job_stopped", "runs on no node", "see the nodes' other warnings and their logs");
  }
  if (listed.checkpoint_ms != 0 && MillisSince(listed.checkpoint_ms, now_ms) > kMaxStandbyLagMs) {
    return warn("standby_lagging", listed.summary, "check the primary, and the link to it");
  }
  return {};
}

}  // namespace rutile::rpc
