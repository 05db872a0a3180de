#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "env/sim/world.h"
#include "sim/checkers/linearizability.h"
#include "sim/checkers/monitor.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/recovery_operator.h"
#include "sim/scenario/scenario_level.h"
#include "sim/workloads/workload.h"

namespace rutile::sim {

// Implements `level: cluster`, which runs complete nodes, with their log engine, key-value engine
// and executors, in a simulated world. Use it for bugs in the interaction of log, state machine,
// disk and restart. Simulated time advances while a statement waits for its result. The seed is
// part of the scenario.
//
// The Monitor's invariants are checked throughout, and no node may stop unless its disk has failed.
// At the end, the history of each key must be linearizable.
//
// Not thread-safe.
class ClusterLevel final : public ScenarioLevel {
 public:
  ClusterLevel();
  ~ClusterLevel() override;

  std::vector<std::string> conditions() const override;
  std::string Violation() override;
  Status Converge() override;
  std::string TakeTranscript() override;
  void AttachRecorder(TimelineRecorder& recorder) override { recorder_ = &recorder; }
  Duration Now() override { return world_ == nullptr ? Duration() : world_->Now(); }

 private:
  // One client request to one node.
  struct Call {
    std::string key;
    RegisterCall call = {};
    std::string outcome = "waits";  // "waits", "ok", "refused: WHY" or "unknown: WHY".
  };
  using Worker = std::pair<std::string, std::size_t>;  // A name such as "writer", and a node.
  static constexpr RegionId kRegion = store::kFirstUserRegion;

  Status Open() override;
  Result<ScenarioCondition> CompileCondition(ScenarioWords& words) override;
  Result<ScenarioField> CompileField(std::size_t node, const std::string& field,
                                     const std::string& argument,
                                     const ScenarioWords& words) override;

  // --- Verb registration and parsing (scenario_cluster_verbs.cc).
  void AddClusterVerbs();
  void AddRegionVerbs();
  void AddNodeVerbs();
  void AddScaleVerbs();
  void AddClientVerbs();
  void AddSwapVerb();
  void AddNetworkVerbs();
  void AddDiskVerbs();
  void AddDamageVerbs();
  void AddSpaceVerbs();
  void AddProcessVerbs();
  void AddTimeVerbs();
  Status ReadOption(ScenarioWords& words);
  Result<Worker> ReadWorker(ScenarioWords& words) const;
  // Parses a number that must be at least `minimum`.
  template <class T>
  static Status ReadNumber(ScenarioWords& words, std::uint64_t minimum, T* number);

  // --- The actions of the verbs (scenario_cluster.cc). Nodes are numbered from 1.
  Status Elect(std::size_t node, RegionId region);
  // Adds a call that begins now to calls_, and returns its index.
  Result<std::size_t> RecordCall(std::size_t node, std::string key, RegisterCall call);
  // Returns the Call::outcome for a reply, which is a result, a RegionError or a Status.
  template <class Reply>
  static std::string CallOutcomeOf(const Reply& reply) {
    if (const auto* error = std::get_if<store::RegionError>(&reply)) {
      const bool unknown = std::holds_alternative<store::Undetermined>(*error);
      return (unknown ? "unknown: " : "refused: ") + ToString(*error);
    }
    const auto* status = std::get_if<Status>(&reply);
    return status == nullptr ? "ok" : "refused: " + status->ToString();
  }
  // Sends a request without waiting for the response. Returns its index in calls_.
  Result<std::size_t> StartCall(std::size_t node, std::string key, RegisterCall call,
                                bool follower);
  void Send(std::size_t call, std::size_t node, bool follower);
  void CompleteCall(std::size_t call, const std::string& outcome, std::optional<std::string> seen);
  Status Await(std::size_t call);
  Status Put(std::size_t node, const std::string& key, const std::string& value);
  Status Crash(std::size_t node, Loss loss, bool process_only);
  Status Start(std::size_t node, bool refused);
  Status Damage(std::size_t node, const std::string& text);
  void BeginRecording();
  void SetPaused(const Worker& worker, bool paused);
  Status RunUntil(const ScenarioCondition& condition);
  bool IsLeader(std::size_t node, RegionId region = kRegion);
  std::vector<store::ReplicaStatus> StatusesOf(std::size_t node);
  std::optional<store::ReplicaStatus> StatusOf(std::size_t node);
  std::uint64_t SegmentsOf(std::size_t node);
  Status RequireUp(std::size_t node);
  std::vector<std::size_t> AllNodes() const;

  // --- Damage (scenario_cluster_damage.cc).
  Status Poison(std::size_t node);

  // --- Ingestion of SSTs (scenario_cluster_imports.cc).
  void AddImportVerbs();
  Status Stage(std::size_t node, const std::string& key, const std::string& value);
  Status Ingest(std::size_t node, const std::string& key, const std::string& value,
                const std::string& name);
  std::vector<std::string> StagedFilesOf(std::size_t node);

  // --- Transactions (scenario_cluster_transactions.cc).
  struct TxnSession;
  enum class TxnStyle : std::uint8_t { kOnePhase, kPessimistic, kAsyncThenExit };
  void AddTransactionVerbs();
  void AddBeginVerb(const char* verb, TxnStyle style, const char* help);
  Status RaiseSafePoint();
  // An optimistic transaction commits immediately. A pessimistic one waits for CommitLocked().
  Status BeginTransaction(std::size_t node, const std::vector<std::string>& keys,
                          const std::string& name, TxnStyle style);
  Status CommitLocked(const std::string& name);
  Status ExpectCommitted(std::size_t node, const std::string& key, const std::string& value);
  Status CleanUp(std::size_t node, const std::string& key);

  // --- Adding and removing nodes (scenario_cluster_nodes.cc).
  Status Join(std::size_t node);
  Status ReadBalance(ScenarioWords& words);
  // Returns how long a statement waits for its result.
  Duration StatementTimeout() const;
  // Returns the nodes, counted from 0, that have not joined yet, were removed or are lost.
  std::set<std::size_t> NonMembers() const;
  // Returns nullopt if the next words are not a condition about nodes.
  Result<std::optional<ScenarioCondition>> CompileNodeCondition(ScenarioWords& words);

  // --- Unsafe recovery after the loss of a majority (scenario_cluster_recovery.cc).
  void AddRecoveryVerbs();
  void Lose(const std::set<std::size_t>& lost);
  // If `stop_after` is set, the command is killed after that many steps.
  Status Recover(const std::set<std::size_t>& named, std::optional<std::uint64_t> stop_after,
                 bool must_refuse);
  // Returns nullopt if the next words are not a condition about a recovery.
  Result<std::optional<ScenarioCondition>> CompileRecoveryCondition(ScenarioWords& words);

  // --- Region operations (scenario_cluster_regions.cc).
  //
  // Returns the next membership change toward a goal, or nullopt if the goal is reached.
  using PlanStep = std::function<std::optional<store::MemberStep>(const store::Region&)>;
  // Returns nullopt if the next words are not a condition about regions or their leaders.
  Result<std::optional<ScenarioCondition>> CompileRegionCondition(ScenarioWords& words);
  // Returns the region that contains the key according to the node, or kRegion if there is none.
  RegionId RegionOf(std::size_t node, const std::string& key);
  std::size_t RegionsOn(std::size_t node);
  std::optional<store::LeaseState> LeaderOf(const std::string& key);
  Status Split(std::size_t node, const std::string& key, const std::string& name);
  Status Merge(std::size_t node, const std::string& key);
  Status SplitRepeatedly(std::size_t node, std::uint64_t times);
  Status Change(const std::string& key, const PlanStep& plan);
  Status Add(std::size_t node, const std::string& key);
  Status Remove(std::size_t node, const std::string& key);

  // --- Operations on clusters with many regions (scenario_cluster_scale.cc).
  Status SplitInto(std::uint64_t regions);
  void MoveHotSpot(std::uint64_t region);
  Status AwaitBalanced(Duration within);
  Status CheckStable(Duration span);
  Status StopHotSpot();

  std::uint64_t seed_ = 1;
  Duration monitor_interval_ = Milliseconds(20);  // The time between the monitor's checks.
  Cluster::Options options_;
  std::string transcript_;
  TimelineRecorder* recorder_ = nullptr;
  std::vector<bool> is_up_;  // Each node's state as last reported to the recorder.
  // Declared before cluster_, because a node may still respond while it is destroyed.
  std::vector<std::unique_ptr<Call>> calls_;
  std::map<std::string, std::size_t> named_calls_;  // Indexes into calls_, by name.
  std::map<std::string, std::string> splits_;       // The outcome of each split request, by name.
  std::unique_ptr<World> world_;
  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<Monitor> monitor_;
  std::unique_ptr<RegisterWorkload> hot_spot_;
  std::vector<std::shared_ptr<void>> clients_;  // They must outlive the world's events.
  std::set<std::size_t> lost_;                  // Counted from 0.
  std::unique_ptr<RecoveryOperator> recovery_;
  std::map<std::string, TxnSession*> uncommitted_;  // The pessimistic transactions in clients_.
};

}  // namespace rutile::sim
