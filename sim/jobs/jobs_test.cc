// Runs the production jobs between simulated clusters, disturbs and resumes them, and compares what
// they leave with the source's history. See docs/internals/simulation.md.

#include <gtest/gtest.h>

#include "job/ownership.h"
#include "sim/jobs/testing/job_world.h"
#include "transfer/backup/cluster_calls.h"
#include "transfer/backup/create.h"
#include "transfer/copy/follow/follow.h"
#include "transfer/log_backup/log_backup_loop.h"
#include "transfer/migration/migration.h"
#include "transfer/repository/location_lock.h"
#include "transfer/repository/prune.h"
#include "transfer/repository/ranges.h"
#include "transfer/restore/restore.h"

namespace rutile::sim {
namespace {

constexpr int kDisturbances = 4;

copy::Options CopyOptionsIn(JobWorld& jobs, SimProcess& process, bool is_raw) {
  return {.source = {.client = JobWorld::Endpoint("source")},
          .destination = {.client = JobWorld::Endpoint("destination")},
          .is_raw = is_raw,
          .state_path = "state",
          .work = jobs.WorkOf(process)};
}

copy::Report CopyIn(JobWorld& jobs, bool is_raw) {
  copy::Report report;
  jobs.RunToEnd(
      [&](SimProcess& process) {
        RUTILE_ASSIGN_OR_RETURN(report, copy::Copy(CopyOptionsIn(jobs, process, is_raw)));
        return Status();
      },
      kDisturbances);
  return report;
}

// The parameter is the seed.
class Jobs : public ::testing::TestWithParam<std::uint64_t> {
 protected:
  using Connection = std::shared_ptr<job::Cluster>;
  // A timestamp of the source, and the period in which it was taken.
  struct Point {
    std::uint64_t timestamp = 0;
    Duration from = {};
    Duration to = {};
  };

  template <class Body>
  JobWorld::Job OnBucket(const char* name, Body body) {
    return [=, this](SimProcess& process) {
      RUTILE_ASSIGN_OR_RETURN(const auto cluster,
                              backup::OpenCluster(process, JobWorld::Endpoint(name)));
      backup::Repository repository(process.OpenBucket());
      return body(cluster, repository, jobs_.WorkOf(process));
    };
  }

  Point BackUp() {
    Point point{.from = jobs_.world().Now()};
    const auto create = [&](const Connection& cluster, auto& repository, const auto& work) {
      const backup::CreateOptions options{
          .scope = {backup::RangeOf(true, {}), backup::RangeOf(false, {})},
          .span_bytes = 400,
          .work = work};
      RUTILE_ASSIGN_OR_RETURN(const auto manifest, backup::Create(*cluster, repository, options));
      point.timestamp = manifest.timestamp();
      return Status();
    };
    jobs_.RunToEnd(OnBucket("source", create), kDisturbances);
    point.to = jobs_.world().Now();
    return point;
  }

  JobWorld::Job LogBackup(bool once) {
    return OnBucket("source", [once](const Connection& cluster, auto& repository, auto work) {
      work.bytes_per_second = 0;
      backup::LogBackup log(*cluster, repository, {.span_bytes = 4000, .work = work});
      return backup::LogBackupLoop(log, *cluster, repository,
                                   {.interval = Seconds(4),
                                    .checkpoint_interval = Seconds(1),
                                    .once = once,
                                    .on_segment = [](const auto&) { return Status(); },
                                    .on_note = work.on_note})
          .Run();
    });
  }

  void RestoreAndCheck(const Point& point) {
    jobs_.StopWriters();
    bool has_run = false;
    backup::RestoreSelection selection;
    const auto restore = [&](const Connection& cluster, auto& repository, const auto& work) {
      Status status = backup::Restore(cluster, repository,
                                      {.at = backup::RestorePoint::At(point.timestamp),
                                       .selection = selection,
                                       .work = work})
                          .status();
      // A deletion on a full disk interrupts the raw history.
      if (jobs_.HadFullSourceDisk() &&
          status.message().find("raw keys had no history") != std::string::npos) {
        selection.has_raw = false;
      }
      // A run that was killed at its very end has finished, as the checks below must show.
      return std::exchange(has_run, true) && status.code() == Code::kAlreadyExists ? Status()
                                                                                   : status;
    };
    jobs_.RunToEnd(OnBucket("destination", restore), kDisturbances);
    Check(/*is_raw=*/false, point);
    if (selection.has_raw) Check(/*is_raw=*/true, point);
  }

  void Check(bool is_raw, const Point& point) {
    const JobWorld::Pairs found = jobs_.ReadDestination(is_raw);
    if (HasFailure()) return;
    if (is_raw) return jobs_.CheckRawKeys(found, point.from, point.to);
    EXPECT_EQ(found, jobs_.SourceAt(point.timestamp));
  }

  // Checks that the destination has whole transactions, up to where the state file says.
  void CheckStatusOfFollower() {
    copy::FollowStatus status;
    jobs_.RunToEnd([&](SimProcess& process) {
      RUTILE_ASSIGN_OR_RETURN(const auto state, copy::LoadState({process, "state"}));
      if (state) status = copy::FollowStatusOf(*state, 0);
      return Status();
    });
    if (!status.is_consistent) return;
    const JobWorld::Pairs found = jobs_.ReadDestination(false);
    for (const std::uint64_t commit : jobs_.CommitsBetween(status.timestamp, status.pending)) {
      if (found == jobs_.SourceAt(commit)) return;
    }
    EXPECT_EQ(found, jobs_.SourceAt(status.timestamp));
  }

  void FollowAndCutOver(bool is_raw) {
    for (int run = 0; run < kDisturbances; ++run) {
      jobs_.RunDisturbed([&](SimProcess& process) {
        return copy::Follow(CopyOptionsIn(jobs_, process, is_raw), {}).status();
      });
      if (!is_raw) CheckStatusOfFollower();
    }
    jobs_.Heal();
    Point point;
    jobs_.RunToEnd([&](SimProcess& process) {
      const auto cut_over = [&](const copy::FollowStatus& status) {
        if (status.lag.value_or(Seconds(9)) > Seconds(2) || process.stop() != job::Stop::kNone) {
          return;
        }
        point.from = jobs_.world().Now();
        process.Signal(job::Stop::kCutOver);
      };
      copy::Options options = CopyOptionsIn(jobs_, process, is_raw);
      options.overwrites = point.from != Duration();  // A cutover has timed out.
      RUTILE_ASSIGN_OR_RETURN(const auto report, copy::Follow(options, {.on_status = cut_over}));
      EXPECT_EQ(report.verdict.differing_key, std::nullopt);
      point.timestamp = report.status.timestamp;
      return report.caught_up;
    });
    point.to = jobs_.world().Now();
    jobs_.StopWriters();
    Check(is_raw, point);
  }

  // A cutover that fails while clients write must leave the migration able to go on.
  void Migrate(bool is_raw, bool has_feed) {
    const auto options = [&](SimProcess& process) {
      return migration::Options{.copy = CopyOptionsIn(jobs_, process, is_raw),
                                .has_feed = has_feed};
    };
    for (int run = 0; run < kDisturbances / 2; ++run) {
      jobs_.RunDisturbed(
          [&](SimProcess& process) { return migration::KeepCurrent(options(process)); });
    }
    jobs_.Heal();
    jobs_.RunToEnd([&](SimProcess& process) {
      // Only the raw clients are certain to write within the time that a cutover watches.
      const auto fail_to_stop = [&] {
        return is_raw && has_feed ? Status() : Status(Code::kFailedPrecondition, "writers remain");
      };
      const Status status = migration::CutOver(options(process), fail_to_stop).status();
      EXPECT_FALSE(status.ok());
      return status.message().find("writers") != std::string::npos ? Status() : status;
    });
    jobs_.StopWriters();
    Point point{.from = jobs_.world().Now()};
    jobs_.RunToEnd([&](SimProcess& process) {
      RUTILE_ASSIGN_OR_RETURN(const auto done,
                              migration::CutOver(options(process), [] { return Status(); }));
      point.timestamp = done.timestamp;
      return Status();
    });
    point.to = jobs_.world().Now();
    Check(is_raw, point);
  }

  JobWorld jobs_{GetParam()};
};

TEST_P(Jobs, AnIncrementalBackupRestoresItsSnapshotAfterAPrune) {
  BackUp();
  const Point point = BackUp();
  const auto prune = [](const Connection&, auto& repository, const auto& work) {
    return backup::Prune(repository, {.work = work}).status();
  };
  jobs_.RunToEnd(OnBucket("source", prune), kDisturbances);
  RestoreAndCheck(point);
}

TEST_P(Jobs, ABackupRemovesTheGcBarrierOfAnAttemptThatSavedNothing) {
  const auto create = [&](bool is_killed) {
    return OnBucket("source", [=](const Connection& cluster, auto& repository, const auto& work) {
      const auto before_the_end = [&] {
        if (is_killed) static_cast<SimProcess&>(cluster->process()).Kill();
        return std::set<std::uint64_t>();
      };
      const backup::CreateOptions options{
          .scope = {backup::RangeOf(false, {})}, .list_diverged = before_the_end, .work = work};
      return backup::Create(*cluster, repository, options).status();
    });
  };
  const auto count_barriers = [&] {
    std::ptrdiff_t count = 0;
    jobs_.RunToEnd(OnBucket("source", [&](const Connection& cluster, auto&, const auto&) {
      RUTILE_ASSIGN_OR_RETURN(const auto barriers, backup::ListGcBarriers(*cluster));
      count = std::ranges::count_if(barriers, [](const auto& barrier) {
        return barrier.first.starts_with(backup::kBackupBarrierPrefix);
      });
      return Status();
    }));
    return count;
  };
  jobs_.Heal();
  jobs_.world().RunFor(Seconds(30));
  jobs_.RunToEnd(create(/*is_killed=*/false));
  const JobWorld::Job killed = create(/*is_killed=*/true);
  ASSERT_FALSE(jobs_.Finish(jobs_.Start(killed)));
  ASSERT_EQ(count_barriers(), 1);
  jobs_.RunToEnd(OnBucket("source", [](const Connection&, auto& repository, const auto&) {
    return repository.RemoveUnfinished();
  }));
  jobs_.RunToEnd(create(/*is_killed=*/false));
  EXPECT_EQ(count_barriers(), 0);
}

TEST_P(Jobs, TheLogBackupBeginsAtABackupThatHasYetToRecordItsTimestamp) {
  jobs_.Heal();
  jobs_.world().RunFor(Seconds(30));
  jobs_.RunToEnd(
      OnBucket("source", [](const Connection& cluster, auto& repository, const auto& work) {
        using backup::LocationLock;
        RUTILE_ASSIGN_OR_RETURN(
            const auto lock, LocationLock::Acquire(repository.storage(),
                                                   LocationLock::Purpose::kCreate, {.work = work}));
        RUTILE_ASSIGN_OR_RETURN(auto running,
                                backup::NewManifest(*cluster, {backup::RangeOf(false, {})}));
        RUTILE_ASSIGN_OR_RETURN(const std::uint64_t timestamp, cluster->GetTimestamp());
        running.set_timestamp(timestamp);
        const job::Process::Thread saver = cluster->process().Every(
            Seconds(3), [&] { static_cast<void>(repository.SaveUnfinished(running)); });
        backup::LogBackup log(*cluster, repository, {.work = work});
        RUTILE_RETURN_IF_ERROR(log.Begin());
        EXPECT_EQ(log.checkpoint(), timestamp);
        return Status();
      }));
}

TEST_P(Jobs, TheLogBackupRestoresAnyTimestamp) {
  jobs_.RunToEnd(LogBackup(/*once=*/true));
  BackUp();
  for (int run = 0; run < kDisturbances; ++run) jobs_.RunDisturbed(LogBackup(/*once=*/false));
  Point point{.from = jobs_.world().Now()};
  jobs_.RunToEnd(OnBucket("source", [&](const Connection& cluster, auto&, const auto&) {
    RUTILE_ASSIGN_OR_RETURN(point.timestamp, cluster->GetTimestamp());
    return Status();
  }));
  point.to = jobs_.world().Now();
  jobs_.RunDisturbed(LogBackup(/*once=*/false));
  jobs_.RunToEnd(LogBackup(/*once=*/true));
  RestoreAndCheck(point);
}

TEST_P(Jobs, EachCopyOfTransactionalKeysEqualsTheSourceAtItsTimestamp) {
  for (int run = 0; run < 2; ++run) {
    const copy::Report report = CopyIn(jobs_, /*is_raw=*/false);
    EXPECT_TRUE(report.totals.mismatches.empty());
    Check(/*is_raw=*/false, {.timestamp = report.timestamp});
  }
}

TEST_P(Jobs, ACopyOfRawKeysEqualsTheSourceOnceItsWritersHaveStopped) {
  CopyIn(jobs_, /*is_raw=*/true);
  jobs_.StopWriters();
  const Duration stopped = jobs_.world().Now();
  // A write whose client has given up can still be applied.
  for (int run = 0; !CopyIn(jobs_, true).totals.mismatches.empty(); ++run) ASSERT_LT(run, 2);
  Check(/*is_raw=*/true, {.from = stopped, .to = stopped});
}

TEST_P(Jobs, AFollowerOfTransactionalKeysAlwaysHasAStateOfTheSource) { FollowAndCutOver(false); }

TEST_P(Jobs, AFollowerOfRawKeysCutsOverWhileClientsWrite) { FollowAndCutOver(true); }

TEST_P(Jobs, AMigrationSwitchesToAnEqualDestination) {
  Migrate(/*is_raw=*/GetParam() % 3 != 0, /*has_feed=*/GetParam() % 3 != 1);
}

INSTANTIATE_TEST_SUITE_P(Seeds, Jobs, ::testing::ValuesIn(JobWorld::Seeds()),
                         ::testing::PrintToStringParamName());

TEST(JobRuns, ADelayedRenewalOfTheRunBeforeLastDoesNotHideTheLastRun) {
  JobWorld jobs(1);
  jobs.Heal();
  jobs.RunToEnd([](SimProcess& process) {
    RUTILE_ASSIGN_OR_RETURN(const auto cluster,
                            job::Cluster::Open(process, JobWorld::Endpoint("destination")));
    JobRecord record;
    *record.add_ranges() = backup::RangeOf(/*is_raw=*/true, {});
    job::Cluster::Metadata delayed;
    for (const bool finishes : {true, false}) {
      job::Ownership run(*cluster, record, job::IgnoreNote);
      RUTILE_RETURN_IF_ERROR(run.Inspect(/*takes_over=*/false));
      if (!finishes) delayed = run.found().at(0).metadata;
      RUTILE_RETURN_IF_ERROR(run.Claim(cluster->id()));
      if (finishes) run.Finish();
    }
    RUTILE_RETURN_IF_ERROR(cluster->PutMetadata(delayed.key(), delayed.value()).status());
    job::Ownership next(*cluster, record, job::IgnoreNote);
    RUTILE_RETURN_IF_ERROR(next.Inspect(/*takes_over=*/false));
    EXPECT_EQ(next.earlier()->state(), JobRecord::INTERRUPTED);
    RUTILE_ASSIGN_OR_RETURN(const auto listed, next.List());
    EXPECT_EQ(listed.size(), 1U);
    EXPECT_TRUE(listed.at(0).is_unfinished());
    return Status();
  });
}

TEST(JobRuns, DependOnlyOnTheSeed) {
  const auto run = [] {
    JobWorld jobs(1);
    CopyIn(jobs, /*is_raw=*/false);
    return jobs.world().trace_hash();
  };
  EXPECT_EQ(run(), run());
}

}  // namespace
}  // namespace rutile::sim
