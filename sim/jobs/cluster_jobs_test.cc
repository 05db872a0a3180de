// Runs scheduled backups, fences, rollbacks and standbys on faulty clusters, kills their runners
// and whole clusters, and compares the results with the source's history.

#include <gtest/gtest.h>

#include "job/gc_barrier.h"
#include "sim/jobs/testing/sim_runners.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/backup/progress_records.h"
#include "transfer/cluster_jobs/job_table.h"
#include "transfer/cluster_jobs/run.h"
#include "transfer/cluster_jobs/scheduling.h"
#include "transfer/repository/ranges.h"
#include "transfer/repository/verify.h"
#include "transfer/restore/restore.h"
#include "transfer/rollback/rollback.h"
#include "transfer/standby/failover.h"
#include "transfer/standby/standby_record.h"

namespace rutile::sim {
namespace {

// The parameter is the seed.
class ClusterJobs : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  using Connection = std::shared_ptr<job::Cluster>;
  using Step = std::function<Status(const Connection&, const job::WorkOptions&)>;

  // Runs `step` on a cluster until it succeeds.
  void On(const char* name, const Step& step, int disturbances = 0) {
    jobs_.RunToEnd(
        [&](SimProcess& process) {
          RUTILE_ASSIGN_OR_RETURN(const auto cluster,
                                  backup::OpenCluster(process, JobWorld::Endpoint(name)));
          return step(cluster, jobs_.WorkOf(process));
        },
        disturbances);
  }

  std::uint64_t SourceTimestamp() {
    std::uint64_t now = 0;
    On("source", [&](const Connection& cluster, const auto&) {
      RUTILE_ASSIGN_OR_RETURN(now, cluster->GetTimestamp());
      return Status();
    });
    return now;
  }

  // Waits for at most two simulated minutes.
  void Await(const char* name, const std::function<Result<bool>(job::Cluster&)>& is_done) {
    On(name, [&](const Connection& cluster, const auto&) {
      for (int second = 0; second < 120; ++second) {
        RUTILE_ASSIGN_OR_RETURN(const bool done, is_done(*cluster));
        if (done) return Status();
        RUTILE_RETURN_IF_ERROR(cluster->process().Sleep(Seconds(1)));
      }
      return Status(Code::kInternal, "the job makes no progress");
    });
  }

  static Result<standby::Site> SourceFor(const job::WorkOptions& work) {
    RUTILE_ASSIGN_OR_RETURN(auto cluster,
                            backup::OpenCluster(*work.process, JobWorld::Endpoint("source")));
    return standby::Site{std::move(cluster), {"source"}};
  }

  void StartStandby() {
    On("destination", [](const Connection& cluster, const auto& work) {
      RUTILE_ASSIGN_OR_RETURN(const standby::Site source, SourceFor(work));
      return standby::Start(source, cluster, /*overwrites=*/false, work);
    });
  }

  void AwaitStandby(std::uint64_t timestamp) {
    Await("destination", [timestamp](job::Cluster& cluster) -> Result<bool> {
      RUTILE_ASSIGN_OR_RETURN(const Standby record, standby::Describe(cluster));
      const Result<standby::Promotion> preview = standby::Preview(record);
      return preview.ok() &&
             std::min(preview.value().timestamp, preview.value().raw_timestamp) >= timestamp &&
             standby::IsConsistent(record.raw());
    });
  }

  // Runs a command that ends the standby. A run that was killed at its very end has finished.
  standby::Promotion FailOver(
      const std::function<Result<standby::Promotion>(const Connection&, const job::WorkOptions&)>&
          command) {
    standby::Promotion promotion;
    const auto step = [&](const Connection& cluster, const job::WorkOptions& work) {
      const Result<Standby> record = standby::Describe(*cluster);
      if (record.status().code() == Code::kNotFound) return Status();
      RUTILE_RETURN_IF_ERROR(record.status());
      RUTILE_ASSIGN_OR_RETURN(promotion, standby::Preview(record.value()));
      RUTILE_ASSIGN_OR_RETURN(promotion, command(cluster, work));
      return Status();
    };
    On("destination", step, /*disturbances=*/2);
    return promotion;
  }

  JobWorld jobs_{GetParam()};
};

TEST_P(ClusterJobs, ScheduledBackupsRestoreATimeWithinTheirRetention) {
  BackupSchedule schedule;
  schedule.set_location("bucket");
  schedule.set_interval_seconds(15);
  schedule.set_retention_seconds(70);
  schedule.set_verify_seconds(30);
  schedule.set_segment_seconds(4);
  On("source", [&](const Connection& cluster, const auto&) {
    return cluster_job::ScheduleBackups(*cluster, "backup", schedule);
  });
  std::uint64_t point = 0;
  {
    SimRunners runners(jobs_, "source");
    runners.Disturb(Seconds(70));
    jobs_.Heal();
    // A disk that was full can have left a gap, after which the job must make a backup.
    const std::uint64_t healed = SourceTimestamp();
    Await("source", [&](job::Cluster& cluster) -> Result<bool> {
      backup::Repository bucket(static_cast<SimProcess&>(cluster.process()).OpenBucket());
      RUTILE_ASSIGN_OR_RETURN(const auto backups, bucket.Backups());
      return !backups.empty() && backups.back() > healed;
    });
    point = SourceTimestamp();
    runners.Disturb(Seconds(10));
    Await("source",
          [&](job::Cluster& cluster) { return backup::HasLogReached(cluster, "bucket", point); });
  }
  jobs_.StopWriters();
  On("destination", [&](const Connection& cluster, const job::WorkOptions& work) {
    backup::Repository bucket(static_cast<SimProcess&>(cluster->process()).OpenBucket());
    RUTILE_ASSIGN_OR_RETURN(const backup::VerifyReport report, backup::Verify(bucket, {}, work));
    EXPECT_EQ(report.damage, std::vector<std::string>());
    return backup::Restore(cluster, bucket,
                           {.at = backup::RestorePoint::At(point),
                            .selection = {.has_raw = false},
                            .work = work})
        .status();
  });
  EXPECT_EQ(jobs_.ReadDestination(/*is_raw=*/false), jobs_.SourceAt(point));
}

TEST_P(ClusterJobs, AChangedScheduleGetsNoErrorFromTheRunThatItEnds) {
  BackupSchedule schedule;
  schedule.set_location("bucket");
  Status changed;
  const auto fail_and_change = [&](cluster_job::Run& run) {
    run.Report("backup", {Code::kUnavailable, "a store is down"});
    RUTILE_RETURN_IF_ERROR(run.Update());
    RUTILE_RETURN_IF_ERROR(cluster_job::ScheduleBackups(*run.cluster(), "backup", schedule));
    changed = run.Update();
    return changed;
  };
  jobs_.Heal();
  On("source", [&](const Connection& cluster, const auto&) {
    RUTILE_RETURN_IF_ERROR(cluster_job::ScheduleBackups(*cluster, "backup", schedule));
    RUTILE_ASSIGN_OR_RETURN(ClusterJob job, cluster_job::GetJob(*cluster, "backup"));
    SimJobHost host(jobs_, static_cast<SimProcess&>(cluster->process()), "source");
    changed = {Code::kUnavailable, "the run has not changed the schedule"};
    const cluster_job::Run run(host, job, fail_and_change);
    while (!run.has_ended()) RUTILE_RETURN_IF_ERROR(cluster->process().Sleep(Seconds(1)));
    RUTILE_RETURN_IF_ERROR(changed);
    RUTILE_ASSIGN_OR_RETURN(job, cluster_job::GetJob(*cluster, "backup"));
    EXPECT_TRUE(job.errors().empty());
    return Status();
  });
}

TEST_P(ClusterJobs, NoClientChangesFencedKeysThroughSplitsMergesAndFaults) {
  std::uint64_t fenced_at = 0;
  jobs_.world().RunFor(jobs_.world().Between({}, Seconds(30)));
  On("source", [&](const Connection& cluster, const auto& work) {
    RUTILE_ASSIGN_OR_RETURN(fenced_at, fence::Raise(*cluster, standby::FenceOf(*cluster), work));
    return Status();
  });
  const JobWorld::Pairs raw = jobs_.ReadSource(/*is_raw=*/true);
  jobs_.world().RunFor(Seconds(40));
  jobs_.Heal();
  for (const bool has_power : {true, false}) {
    jobs_.world().RunFor(Seconds(5));
    for (std::size_t node = 0; node < jobs_.source().size(); ++node) {
      has_power ? jobs_.source().Kill(node) : jobs_.source().CutPower(node);
      jobs_.source().Start(node);
    }
  }
  jobs_.world().RunFor(Seconds(10));
  EXPECT_EQ(jobs_.ReadSource(/*is_raw=*/true), raw);
  EXPECT_EQ(jobs_.ReadSource(/*is_raw=*/false), jobs_.SourceAt(fenced_at));
  On("source", [](const Connection& cluster, const auto&) {
    return fence::Lift(*cluster, codec::kStandbyFence);
  });
  jobs_.world().RunFor(Seconds(15));
  EXPECT_NE(jobs_.ReadSource(/*is_raw=*/false), jobs_.SourceAt(fenced_at));
}

TEST_P(ClusterJobs, AnInterruptedRollbackEndsAtTheEarlierStateAndCanBeUndone) {
  std::uint64_t then = 0;
  On("source", [&](const Connection& cluster, const auto&) {
    RUTILE_ASSIGN_OR_RETURN(then, cluster->GetTimestamp());
    return job::GcBarrier(*cluster, "test", Seconds(3600), job::IgnoreNote).Hold(then);
  });
  jobs_.world().RunFor(Seconds(20));
  jobs_.StopWriters();
  const std::uint64_t stopped = SourceTimestamp();
  for (const std::uint64_t timestamp : {then, stopped}) {
    const auto roll_back = [&](const Connection& cluster, const job::WorkOptions& work) {
      return rollback::ReturnTo(cluster, timestamp,
                                {.ranges = {backup::RangeOf(false, {})}, .work = work})
          .status();
    };
    On("source", roll_back, /*disturbances=*/4);
    EXPECT_EQ(jobs_.ReadSource(/*is_raw=*/false), jobs_.SourceAt(timestamp));
  }
}

TEST_P(ClusterJobs, APromotionAfterTheLossOfThePrimaryHasOneOfItsStates) {
  StartStandby();
  SimRunners runners(jobs_, "destination");
  runners.Disturb(Seconds(50));
  jobs_.Heal();
  AwaitStandby(SourceTimestamp());
  runners.Disturb(Seconds(1));
  jobs_.LoseSource();
  const standby::Promotion promotion = FailOver(standby::Promote);
  // A runner that was suspended must change nothing when it wakes.
  jobs_.world().RunFor(Seconds(30));
  const JobWorld::Pairs found = jobs_.ReadDestination(/*is_raw=*/false);
  jobs_.RestoreSource();
  jobs_.StopWriters();
  jobs_.ResolveSourceLocks();
  for (const std::uint64_t commit : jobs_.CommitsBetween(promotion.timestamp, UINT64_MAX)) {
    if (found == jobs_.SourceAt(commit)) return;
  }
  EXPECT_EQ(found, jobs_.SourceAt(promotion.timestamp));
}

TEST_P(ClusterJobs, ASwitchWhileClientsWriteLosesNothing) {
  StartStandby();
  SimRunners runners(jobs_, "destination");
  runners.Disturb(Seconds(30));
  jobs_.Heal();
  jobs_.world().RunFor(Seconds(25));  // No runner is suspended any more.
  AwaitStandby(SourceTimestamp());
  FailOver(
      [](const Connection& cluster, const job::WorkOptions& work) -> Result<standby::Promotion> {
        RUTILE_ASSIGN_OR_RETURN(const standby::Site source, SourceFor(work));
        return standby::Switch(source, {cluster, {"destination"}}, work);
      });
  jobs_.world().RunFor(Seconds(10));
  jobs_.StopWriters();
  EXPECT_EQ(jobs_.ReadDestination(/*is_raw=*/false), jobs_.SourceAt(UINT64_MAX));
  EXPECT_EQ(jobs_.ReadDestination(/*is_raw=*/true), jobs_.ReadSource(/*is_raw=*/true));
}

INSTANTIATE_TEST_SUITE_P(Seeds, ClusterJobs, ::testing::ValuesIn(JobWorld::Seeds()),
                         ::testing::PrintToStringParamName());

}  // namespace
}  // namespace rutile::sim
