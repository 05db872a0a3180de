#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/br/log/leader_feed.h"
#include "api/br/log/log_task.h"
#include "api/br/log/log_uploader.h"
#include "base/diagnostics/metrics.h"
#include "node/node.h"

namespace rutile::br {

// Runs this store's share of BR's log backup. See docs/internals/br.md.
//
// It polls the task in etcd, passes the rows of a LeaderFeed to a LogUploader, and publishes
// checkpoints. A checkpoint promises that the storage has all earlier commits of its range, so it
// is a resolved timestamp that had arrived before a successful flush. Checkpoints name no task, so
// they are published only after a linearizable read has shown that the task is still the same.
//
// Thread-safe. Create it with std::make_shared, and call Start() once.
class LogBackup : public std::enable_shared_from_this<LogBackup> {
 public:
  struct Options {
    Duration poll_interval = Milliseconds(500);
    std::function<Duration()> flush_interval = {};    // It is required. Each round calls it.
    std::size_t flush_bytes = std::size_t{64} << 20;  // A flush needs up to three times as much.
    Duration max_outage = Seconds(1800);  // The task is paused if uploads fail for longer.
    std::uint64_t max_lag_seconds = 600;  // An older checkpoint causes a warning.
  };
  // What is referenced outlives the executor's tasks.
  struct Deps {
    node::Node& node;
    Executor& executor;  // Its tasks block on the storage.
    MetricRegistry& metrics;
    std::function<Result<std::unique_ptr<external::Storage>>(const ::backup::StorageBackend&)> open;
    // Receives the checkpoints of the led regions, in the order of their ids, on the executor.
    std::function<void(placement::Revision task, std::vector<RegionProgress>)> publish;
  };
  // `task` is empty if there is none, or if placement is unavailable.
  using FlushDone = UniqueFunction<void(const std::string& task, const Status&)>;

  LogBackup(const Options& options, Deps deps);

  void Start();
  // Flushes and publishes in the next round.
  void FlushNow(FlushDone done);

 private:
  using View = Result<std::shared_ptr<const placement::State>>;
  // This exists while the task is neither paused nor replaced.
  struct Run {
    placement::Revision task = 0;
    std::unique_ptr<LogUploader> uploader = {};
    std::shared_ptr<LeaderFeed> feed = {};
    Instant last_flush = {};  // The time of the last attempt, or of the start of the run.
    std::optional<Instant> failing_since = {};
    Status fatal = {};  // Each round tries to pause the task with it.
  };

  // These are the steps of a round. Only one round runs at a time.
  void BeginRound();
  void OnTaskRead(const View& view);
  void Work(const LogTask& task);
  void EndRound(const std::string& task, const Status& status);

  // Runs `then` on the executor with the result of a linearizable read.
  void ReadPlacement(UniqueFunction<void(const View&)> then);
  Status BeginRun(const LogTask& task);
  void EndRun();
  bool OnRows(const feed::Rows& rows);
  Status Flush();
  Status SaveGlobalCheckpoint(const LogTask& task);
  // Reports the beginning and the end of an outage of the storage, and returns `status`.
  Status TrackOutage(Status status);
  void PauseTask(const LogTask& task);
  void HoldGc(mvcc::Timestamp checkpoint, std::uint64_t seconds);
  void ReportTask(const std::optional<LogTask>& task);
  Instant Now() const { return deps_.node.regions().clock().Now(); }

  const Options options_;
  const Deps deps_;
  Histogram& rows_;
  Gauge& checkpoint_seconds_;
  std::optional<Run> run_;
  std::vector<FlushDone> waiting_;   // These wait for the next round.
  std::vector<FlushDone> flushing_;  // These wait for the end of the current round.
};

}  // namespace rutile::br
