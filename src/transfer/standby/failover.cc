#include "transfer/standby/failover.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"
#include "codec/cluster_history.h"
#include "codec/reserved_keys.h"
#include "job/gc_barrier.h"
#include "job/records.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/cluster_jobs/job_table.h"
#include "transfer/repository/ranges.h"
#include "transfer/restore/state_restore.h"
#include "transfer/restore/target.h"
#include "transfer/rollback/rollback.h"
#include "transfer/standby/standby_record.h"

namespace rutile::standby {
namespace {

// A switch does not stop the writers for a standby that is further behind.
constexpr Duration kMaxSwitchLag = Seconds(10);

Status NotAStandby() {
  return {Code::kNotFound,
          "this cluster is not a standby. If you have promoted it or switched to it, that has "
          "finished"};
}

Status CheckCanFollow(job::Cluster& primary, job::Cluster& standby) {
  const auto refuse = [](const char* why) { return Status(Code::kFailedPrecondition, why); };
  if (primary.id() == standby.id()) {
    return {Code::kInvalidArgument,
            "--primary and --endpoint name the same cluster; --endpoint is the standby's"};
  }
  if (primary.api() != standby.api())
    return refuse("the clusters have different API versions; start the standby with the primary's");
  RUTILE_ASSIGN_OR_RETURN(const bool is_protected, backup::IsProtected(primary));
  RUTILE_ASSIGN_OR_RETURN(const bool would_protect, backup::IsProtected(standby));
  if (would_protect && !is_protected) {
    return refuse(
        "only the standby has access control, and the primary's users would replace its own; turn "
        "it on in the primary first");
  }
  const Result<Standby> upstream = Describe(primary);
  if (upstream.status().code() == Code::kNotFound) return {};
  RUTILE_RETURN_IF_ERROR(upstream.status().WithContext("the primary"));
  if (upstream.value().primary_cluster() != standby.id()) return {};
  return refuse("that cluster follows this one; use `rutile standby switch` to reverse them");
}

Result<Beginning> CheckMayReplaceKeys(const std::shared_ptr<job::Cluster>& primary,
                                      const std::shared_ptr<job::Cluster>& standby, bool overwrites,
                                      const job::WorkOptions& work) {
  RUTILE_ASSIGN_OR_RETURN(const bool is_empty, backup::RestoreTarget(standby, work).IsEmpty());
  if (is_empty) return Beginning::kEmpty;
  const Result<bool> is_primary_empty = backup::RestoreTarget(primary, work).IsEmpty();
  RUTILE_RETURN_IF_ERROR(is_primary_empty.status().WithContext("the primary"));
  if (is_primary_empty.value()) {
    return Status(
        Code::kFailedPrecondition,
        "this cluster has keys and the one at --primary has none, so nothing was changed. Run "
        "the command on the empty cluster, with --primary naming this one");
  }
  if (overwrites) return Beginning::kOverwritten;
  return Status(Code::kAlreadyExists,
                "this cluster has keys, so nothing was changed; pass --overwrite to "
                "replace all of its keys, users and settings with the primary's");
}

Status CheckFollows(const Standby& standby, job::Cluster& primary) {
  if (standby.primary_cluster() == primary.id() && standby.phase() == Standby::FOLLOWING) return {};
  return {Code::kAlreadyExists,
          "this cluster follows another one, or is being promoted; see `rutile job list`"};
}

// Creates the job, or gives an existing one for the same primary its current addresses.
Status PutStandbyJob(job::Cluster& cluster, const Site& primary, const Standby& initial) {
  const std::uint64_t generation = cluster.process().NewSeed();
  const auto put = [&](ClusterJob* job) {
    if (job->name().empty()) {
      job->set_name(kJobName);
      *job->mutable_standby() = initial;
      job->mutable_standby()->set_primary_cluster(primary.cluster->id());
    }
    Standby& standby = *job->mutable_standby();
    RUTILE_RETURN_IF_ERROR(CheckFollows(standby, *primary.cluster));
    standby.mutable_endpoints()->Assign(primary.endpoints.begin(), primary.endpoints.end());
    job->set_generation(generation);
    job->set_is_paused(false);
    job->clear_errors();
    return Status();
  };
  RUTILE_RETURN_IF_ERROR(cluster.PutMetadata(std::string(codec::kForeignDataKey), "1").status());
  return cluster_job::ChangeJob(cluster, kJobName, "standby started", put).status();
}

// Moves the standby on to `phase`, unless it is further. That also deposes its runner.
Result<Standby> EnterPhase(job::Cluster& cluster, Standby::Phase phase) {
  const auto enter = [phase](ClusterJob* job) {
    if (!job->has_standby()) return NotAStandby();
    RUTILE_RETURN_IF_ERROR(Preview(job->standby()).status());
    job->mutable_standby()->set_phase(std::max(phase, job->standby().phase()));
    job->set_is_paused(true);
    job->clear_runner();
    job->clear_errors();
    return Status();
  };
  RUTILE_ASSIGN_OR_RETURN(
      const ClusterJob job,
      cluster_job::ChangeJob(cluster, kJobName, "standby is " + Standby::Phase_Name(phase), enter));
  return job.standby();
}

// Takes the fence from the runner, and returns the keys to their last consistent state.
Status Settle(const std::shared_ptr<job::Cluster>& cluster, const Standby& standby,
              const job::WorkOptions& work) {
  RUTILE_RETURN_IF_ERROR(fence::Raise(*cluster, FenceOf(*cluster), work).status());
  const std::uint64_t fallback = standby.fallback_timestamp();
  if (fallback == 0) return {};
  work.on_note("the standby was copying a large range, so it returns to its state before that");
  job::GcBarrier barrier(*cluster, kFallbackBarrier, kBarrierTtl, work.on_note);
  RUTILE_RETURN_IF_ERROR(barrier.Hold(fallback));
  const KeyRange all = backup::KeysOf(backup::AllKeys(cluster->api(), /*is_raw=*/false));
  return rollback::Rewrite(cluster, fallback, all, /*is_dry_run=*/false, work).status();
}

// Once the fence is lifted, a repeated call must not settle the keys again.
Status OpenForWrites(job::Cluster& cluster, const std::vector<codec::Fence>& inherited = {}) {
  RUTILE_RETURN_IF_ERROR(EnterPhase(cluster, Standby::PROMOTED).status());
  return fence::Lift(cluster, codec::kStandbyFence, inherited);
}

Status RemoveStandbyJob(job::Cluster& cluster) {
  job::GcBarrier(cluster, kFallbackBarrier, Duration(), job::IgnoreNote).Release();
  return cluster_job::DeleteJob(cluster, kJobName);
}

// Stops the primary's writers, and waits until the standby has all that they wrote.
Status CatchUp(job::Cluster& primary, job::Cluster& standby, const job::WorkOptions& work) {
  RUTILE_RETURN_IF_ERROR(fence::Raise(primary, FenceOf(primary), work).status());
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t end, primary.GetTimestamp());
  const auto has_all = [end](const ClusterJob& job) -> Result<bool> {
    return CommonCheckpoint(job.standby()) >= end;
  };
  return cluster_job::AwaitJob(standby, kJobName, has_all, /*heeds_errors=*/false,
                               2 * kMaxSwitchLag)
      .status();
}

// Both clusters have the same keys, so the old primary follows from the present without a copy.
Status Reverse(const Site& old_primary, const Site& successor) {
  job::Cluster& cluster = *successor.cluster;
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, cluster.GetTimestamp());
  Standby reversed;
  reversed.set_state_timestamp(now);
  for (const bool is_raw : {true, false}) {
    StandbyPosition& position =
        is_raw ? *reversed.mutable_raw() : *reversed.mutable_transactional();
    position.set_checkpoint(now);
    position.set_is_complete(true);
    RUTILE_RETURN_IF_ERROR(job::GcBarrier(cluster, BarrierOf(old_primary.cluster->id(), is_raw),
                                          kBarrierTtl, job::IgnoreNote)
                               .Hold(now));
  }
  return PutStandbyJob(*old_primary.cluster, successor, reversed);
}

}  // namespace

Result<Standby> Describe(job::Cluster& standby) {
  const Result<ClusterJob> job = cluster_job::GetJob(standby, kJobName);
  if (job.status().code() == Code::kNotFound) return NotAStandby();
  RUTILE_RETURN_IF_ERROR(job.status());
  return job.value().standby();
}

Result<Beginning> CheckCanStart(const Site& primary, const std::shared_ptr<job::Cluster>& standby,
                                bool overwrites, const job::WorkOptions& work) {
  RUTILE_RETURN_IF_ERROR(CheckCanFollow(*primary.cluster, *standby));
  const Result<Standby> existing = Describe(*standby);
  if (existing.status().code() == Code::kNotFound) {
    return CheckMayReplaceKeys(primary.cluster, standby, overwrites, work);
  }
  RUTILE_RETURN_IF_ERROR(existing.status());
  RUTILE_RETURN_IF_ERROR(CheckFollows(existing.value(), *primary.cluster));
  return Beginning::kResumed;
}

Status Start(const Site& primary, const std::shared_ptr<job::Cluster>& standby, bool overwrites,
             const job::WorkOptions& work) {
  RUTILE_ASSIGN_OR_RETURN(const Beginning beginning,
                          CheckCanStart(primary, standby, overwrites, work));
  if (beginning != Beginning::kResumed) {
    fence::Options fence = FenceOf(*standby);
    fence.takes_over = overwrites;
    RUTILE_RETURN_IF_ERROR(fence::Raise(*standby, fence, work).status());
  }
  job::WorkOptions there = work;
  there.on_note = [&work](const std::string& note) { work.on_note("the primary: " + note); };
  RUTILE_RETURN_IF_ERROR(
      backup::EnableRawHistory(*primary.cluster, there).WithContext("the primary"));
  // The new primary may have been promoted from a standby of this cluster.
  static_cast<void>(ReleasePrimary(*standby, primary.cluster->id()));
  return PutStandbyJob(*standby, primary, Standby());
}

Result<Promotion> Preview(const Standby& standby) {
  if (!standby.raw().is_complete() || !standby.transactional().is_complete()) {
    return Status(Code::kFailedPrecondition,
                  "the standby has not finished its first copy, so it lacks keys; nothing was "
                  "changed. Wait for it, or restore a backup");
  }
  return Promotion{.timestamp = standby.fallback_timestamp() != 0
                                    ? standby.fallback_checkpoint()
                                    : standby.transactional().checkpoint(),
                   .raw_timestamp = standby.raw().checkpoint()};
}

Result<Promotion> Promote(const std::shared_ptr<job::Cluster>& standby,
                          const job::WorkOptions& work) {
  RUTILE_ASSIGN_OR_RETURN(const Standby record, EnterPhase(*standby, Standby::PROMOTING));
  if (record.phase() != Standby::PROMOTED) RUTILE_RETURN_IF_ERROR(Settle(standby, record, work));
  std::vector<codec::Fence> unfinished = FencesIn(record.fences());
  for (codec::Fence& fence : unfinished) {
    fence.timestamp = 0;
    work.on_note(
        fmt::format("warning: the keys of {} may be half changed, and stay fenced; repeat "
                    "that here, or run `rutile fence lift {}`",
                    Printable(fence.description), Printable(fence.name)));
  }
  RUTILE_RETURN_IF_ERROR(OpenForWrites(*standby, unfinished));
  RUTILE_RETURN_IF_ERROR(RemoveStandbyJob(*standby));
  return Preview(record);
}

Status CheckCanSwitch(job::Cluster& primary, job::Cluster& standby) {
  const auto refuse = [](const std::string& why) {
    return Status(Code::kFailedPrecondition,
                  why + ", so nothing was changed; see `rutile job list`");
  };
  if (Describe(primary).status().code() != Code::kNotFound) {
    return refuse("the primary is itself a standby or does not respond");
  }
  RUTILE_RETURN_IF_ERROR(job::CheckCanChangeRecords(primary).WithContext("the primary"));
  RUTILE_ASSIGN_OR_RETURN(const job::Record fences, job::ReadRecord(primary, codec::kFencesKey));
  for (const codec::Fence& fence : FencesIn(fences.value_or(""))) {
    if (fence.name == codec::kStandbyFence) continue;  // An interrupted switch has left it.
    return {Code::kFailedPrecondition,
            fmt::format("the primary has keys that are fenced for {}, so nothing was changed. "
                        "Finish that, or run `rutile fence lift {}` there",
                        Printable(fence.description), Printable(fence.name))};
  }
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, primary.GetTimestamp());
  // Only progress proves that the job works.
  const auto has_all = [now](const ClusterJob& job) -> Result<bool> {
    return job.is_paused() || CommonCheckpoint(job.standby()) >= now;
  };
  const Result<ClusterJob> job =
      cluster_job::AwaitJob(standby, kJobName, has_all, /*heeds_errors=*/false, kMaxSwitchLag);
  if (job.status().code() == Code::kDeadlineExceeded) {
    return refuse("the standby has not caught up in 10 s");
  }
  RUTILE_RETURN_IF_ERROR(job.status());
  return job.value().is_paused() ? refuse("the standby is paused") : Status();
}

Result<Promotion> Switch(const Site& primary, const Site& standby, const job::WorkOptions& work) {
  job::Cluster& cluster = *standby.cluster;
  RUTILE_ASSIGN_OR_RETURN(Standby record, Describe(cluster));
  if (record.primary_cluster() != primary.cluster->id() || record.phase() == Standby::PROMOTING) {
    return Status(
        Code::kFailedPrecondition,
        "the standby does not follow that cluster, or `rutile standby promote` has begun");
  }
  Instant began = cluster.Now();
  if (record.phase() == Standby::FOLLOWING) {
    RUTILE_RETURN_IF_ERROR(CheckCanSwitch(*primary.cluster, cluster));
    began = cluster.Now();
    if (const Status error = CatchUp(*primary.cluster, cluster, work); !error.ok()) {
      const bool is_open = fence::Lift(*primary.cluster, codec::kStandbyFence).ok();
      return error.WithMessage(
          fmt::format("{}; {}", error.message(),
                      is_open ? "the primary accepts writes again, and nothing has changed"
                              : "the primary may be fenced: repeat the command, or run `rutile "
                                "fence lift standby` there"));
    }
    RUTILE_ASSIGN_OR_RETURN(record, EnterPhase(cluster, Standby::SWITCHING));
  }
  if (record.phase() == Standby::SWITCHING) {
    RUTILE_RETURN_IF_ERROR(Settle(standby.cluster, record, work));
    RUTILE_RETURN_IF_ERROR(Reverse(primary, standby));
  }
  RUTILE_RETURN_IF_ERROR(OpenForWrites(cluster));
  RUTILE_ASSIGN_OR_RETURN(Promotion promotion, Preview(record));
  promotion.pause = cluster.Now() - began;
  static_cast<void>(ReleasePrimary(*primary.cluster, cluster.id()));  // The barriers also expire.
  RUTILE_RETURN_IF_ERROR(RemoveStandbyJob(cluster));
  return promotion;
}

Status ReleasePrimary(job::Cluster& primary, std::uint64_t standby) {
  const auto remove = [&](bool is_raw) {
    return job::GcBarrier(primary, BarrierOf(standby, is_raw), Duration(), job::IgnoreNote)
        .Remove(job::kBriefTimeout);
  };
  const Status raw = remove(/*is_raw=*/true);
  const Status transactional = remove(/*is_raw=*/false);
  return raw.ok() ? transactional : raw;
}

std::string PrimaryEndpoints(const Standby& record) {
  const auto& addresses = record.members().empty() ? record.endpoints() : record.members();
  return fmt::format("{}", fmt::join(addresses, ","));
}

Status Cancel(job::Cluster& standby) {
  RUTILE_RETURN_IF_ERROR(cluster_job::SetPaused(standby, kJobName, true));
  return RemoveStandbyJob(standby);
}

}  // namespace rutile::standby
