#include "transfer/cluster_jobs/run.h"

#include <fmt/core.h>

#include <utility>

#include "base/printable.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/cluster_jobs/job_table.h"

namespace rutile::cluster_job {
namespace {

constexpr Duration kRunRenewalInterval = Seconds(1);
constexpr std::size_t kMaxReportedErrorBytes = 1024;
// A node has clients to serve, and each thread holds a backup file in memory.
constexpr std::size_t kRunThreads = 2;

}  // namespace

Run::Run(Host& host, ClusterJob seen, Body body)
    : host_(host),
      claimed_(std::move(seen)),
      process_(host.process(), host.process().Now() + kLeaseTime) {
  thread_ = process_.StartThread(/*is_worker=*/false, [this, body = std::move(body)] {
    const Status status = Execute(body);
    cluster_ = nullptr;
    if (!status.ok()) host_.Note(claimed_.name(), fmt::format("warning: {}", status.message()));
    if (!status.ok()) has_failed_ = true;
    has_ended_ = true;
  });
}

Status Run::Execute(const Body& body) {
  RUTILE_ASSIGN_OR_RETURN(cluster_, backup::OpenCluster(process_, host_.client()));
  process_.SetId(job::ProcessId::OfRun(fmt::format("{} {}", cluster_->id(), claimed_.name()), id_));
  RUTILE_ASSIGN_OR_RETURN(const bool is_claimed, Claim());
  if (!is_claimed) return {};
  host_.Note(claimed_.name(), "this node now runs the job");
  job::Process::Thread renewer =
      process_.Every(kRunRenewalInterval, [this] { static_cast<void>(Update()); });
  End(body(*this));
  renewer = nullptr;
  // If this fails, the lease expires.
  static_cast<void>(Update([](ClusterJob* job) { job->clear_runner(); }));
  return process_.CheckLease();
}

void Run::End(const Status& error) {
  if (!error.ok() && process_.CheckStop().ok()) {
    host_.Note(claimed_.name(), fmt::format("warning: {}", error.message()));
    Report(kStartActivity, error);
    has_failed_ = true;
  }
  process_.RequestStop();
}

Result<bool> Run::Claim() {
  const ClusterJob seen = claimed_;
  bool is_free = true;
  const auto claim = [&](ClusterJob* job) {
    const JobRunner& runner = job->runner();
    const bool is_unchanged =
        runner.id() == seen.runner().id() && runner.renewals() == seen.runner().renewals();
    is_free = runner.id() == id_ || (is_unchanged && !job->name().empty() && !job->is_paused() &&
                                     job->generation() == seen.generation());
    if (!is_free) return Status(Code::kAlreadyExists, "the job has changed");
    job->mutable_runner()->set_id(id_);
    job->mutable_runner()->set_node(host_.node());
    return Status();
  };
  const Instant began = process_.Now();
  Result<ClusterJob> changed = ChangeJob(*cluster_, seen.name(), /*reason=*/"", claim);
  if (!is_free) return false;
  RUTILE_ASSIGN_OR_RETURN(claimed_, std::move(changed));
  process_.ExtendLease(began + kLeaseTime);
  return true;
}

Status Run::Update(const std::function<void(ClusterJob*)>& change) {
  const auto renew = [&](ClusterJob* job) {
    if (job->runner().id() != id_) {
      process_.EndLease();
      return process_.CheckLease();
    }
    if (job->is_paused() || IsSupersededBy(*job)) process_.RequestStop();
    job->mutable_runner()->set_renewals(job->runner().renewals() + 1);
    change(job);
    if (IsSupersededBy(*job)) return Status();  // The new definition starts without errors.
    MutexLock lock(mutex_);
    for (const auto& [activity, error] : errors_) {
      job->mutable_errors()->erase(activity);
      if (!error.empty()) (*job->mutable_errors())[activity] = error;
    }
    return Status();
  };
  const Instant began = process_.Now();
  RUTILE_RETURN_IF_ERROR(
      ChangeJob(*cluster_, claimed_.name(), /*reason=*/"", renew, job::kBriefTimeout).status());
  process_.ExtendLease(began + kLeaseTime);
  return {};
}

void Run::Report(const std::string& activity, const Status& status) {
  if (!process_.CheckStop().ok()) return;  // An interruption is no fault of the job.
  const std::string error = Printable(status.message(), kMaxReportedErrorBytes);
  MutexLock lock(mutex_);
  errors_[activity] = error;
}

job::WorkOptions Run::work() {
  return {.process = &process_, .threads = kRunThreads, .on_note = [this](const std::string& note) {
            host_.Note(claimed_.name(), note);
          }};
}

}  // namespace rutile::cluster_job
