#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "node/health/brief_status.h"
#include "node/health/health.h"
#include "node/health/health_report.h"
#include "node/health/region_survey.h"
#include "placement/placement.h"
#include "store/region_access.h"

namespace rutile::store {
class Store;
}

namespace rutile::node {

// Gathers the input of EvaluateHealth() on one node.
//
// It surveys the node's replicas and routes in pages, which bounds the work on the region executors
// and wakes no hibernated region. It sends the findings to all other nodes and keeps theirs, so
// every node can evaluate the whole cluster locally, even when placement has no leader.
//
// Thread-safe. No method blocks.
class HealthMonitor {
 public:
  // The channel of health reports on the transport between stores.
  static constexpr std::uint8_t kChannel = 12;
  // The operator has chosen the number of replicas if placement has a value with this key.
  static constexpr char kReplicasChosenKey[] = "/rutile/replicas_chosen";

  struct Deps {
    store::Store& store;
    const placement::Placement& placement;
    const ProblemRegistry& problems;
    Executor& executor;
    const Clock& clock;
    Logger& logger;
    std::uint64_t process = 0;                     // A random id of this process.
    bool is_replicas_chosen = false;               // The cluster was founded with --replicas.
    std::function<Duration()> max_down_time = {};  // See schedule::Balancer::Options.
  };
  // The dependencies outlive the monitor, and the monitor outlives the executor's tasks.
  explicit HealthMonitor(const Deps& deps);

  void Start();
  // Handles a health report that store `from` sent on kChannel.
  void OnReport(StoreId from, std::string_view payload);

  // Evaluates what the node knows now.
  Health Evaluate() const;
  // Says what would stop together with these nodes. Unlike Evaluate(), it reads all current routes,
  // and also considers the result of each move in progress.
  Outage PredictOutage(const std::set<StoreId>& stopped,
                       const std::set<StoreId>& doubted = {}) const;
  // Returns why the node is not ready, or an empty string, as of its last report. This is cheap.
  std::string NotReadyReason() const;

  BriefStatus& brief_status() { return brief_status_; }

 private:
  struct Received {
    HealthReport report = {};
    Instant process_since = {};  // When the first report of the sender's process arrived.
  };
  struct Page;
  // The position of the pass in progress. Each cursor is absent once it has reached the end.
  struct Cursor {
    std::optional<RegionId> replicas_after = RegionId();
    std::optional<std::string> routes_from = std::string();
    std::map<StoreId, std::uint64_t> processes = {};  // Those known when the pass began.
    std::uint64_t data_bytes = 0;
  };

  void Tick();
  void BeginPass();
  void RequestPage();
  void SurveyPage(const Page& page);
  void SurveyRoutes(std::size_t limit);
  void FinishPass();
  void Publish();
  // Returns how long ago the newest node that is still starting was first seen, if there is one.
  std::optional<Duration> TimeSinceLatestStart() const;
  std::vector<Problem> OwnProblems(const HealthInput& input) const;
  HealthInput GatherInput(bool checks_rules) const;

  const Deps deps_;
  const std::uint64_t process_;
  const Instant started_;
  BriefStatus brief_status_;

  // These are used only on the executor.
  RegionSurvey survey_;
  std::optional<Cursor> cursor_;
  // The process id of each other store when the last finished pass began.
  std::map<StoreId, std::uint64_t> surveyed_processes_;
  std::optional<Instant> unhealthy_since_;
  bool is_pass_scheduled_ = false;

  std::atomic<std::uint64_t> data_bytes_ = 0;  // The size of all local replicas in the last pass.

  mutable Mutex mutex_;
  std::shared_ptr<const SurveyResult> result_ GUARDED_BY(mutex_);
  // When the survey last finished a page.
  Instant progressed_at_ GUARDED_BY(mutex_);
  std::map<StoreId, Received> received_ GUARDED_BY(mutex_);
  Readiness readiness_ GUARDED_BY(mutex_) = Readiness::kStarting;
  std::string not_ready_reason_ GUARDED_BY(mutex_) = "it has not checked its replicas yet";
};

}  // namespace rutile::node
