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

#include "raft/testing/test_cluster.h"
#include "sim/scenario/core/reference_model.h"
#include "sim/scenario/scenario_level.h"

namespace rutile::sim {

// Implements `level: core`, which runs the Raft cores of one group with in-memory disks, state
// machines and network. Nothing happens unless the script says so: each message, each write and
// each write completion can be held and released individually.
//
// After every step, raft::testing::ClusterChecker and the ReferenceModel check the invariants.
//
// Not thread-safe.
class CoreLevel final : public ScenarioLevel {
 public:
  CoreLevel();

  std::vector<std::string> conditions() const override;
  std::string Violation() override;
  Status Converge() override;
  std::string TakeTranscript() override;
  void AttachRecorder(TimelineRecorder& recorder) override;
  Duration Now() override;
  std::vector<std::pair<std::size_t, std::string>> ActiveFaults() override;

 private:
  using Kinds = std::set<raft::MessageType>;  // An empty set matches all kinds.
  enum class Worker : std::uint8_t { kWriter, kApply, kReader, kSender };
  struct Filter {
    ScenarioLinks links;
    Kinds kinds;
    bool Match(const raft::Message& message) const;
  };
  enum class Selection : std::uint8_t { kFirst, kLast, kAll };

  Status Open() override;
  Result<ScenarioCondition> CompileCondition(ScenarioWords& words) override;
  Result<ScenarioField> CompileField(std::size_t node, const std::string& field,
                                     const std::string& argument,
                                     const ScenarioWords& words) override;
  // Returns a field that is read from the node's core, and is "down" while the node is down.
  ScenarioField CoreField(std::size_t node, std::function<ScenarioValue(raft::Raft&)> read);
  // Compiles a field that is a cursor of the log tail. Returns nullopt for any other field.
  std::optional<ScenarioField> CompileCursor(std::size_t node, const std::string& field);

  // --- Verb registration and parsing (scenario_core_verbs.cc).
  void AddClusterVerbs();
  void AddGroupVerbs();
  void AddLeaderVerbs();
  void AddMemberVerbs();
  void AddOperatorVerbs();
  void AddNetworkVerbs();
  void AddMessageVerbs();
  void AddDiskVerbs();
  void AddStateVerbs();
  void AddLogVerbs();
  void AddCrashVerbs();
  void AddTimeVerbs();
  Result<Filter> ReadFilter(ScenarioWords& words);
  static Result<Kinds> ReadKinds(ScenarioWords& words);
  static Selection ReadSelection(ScenarioWords& words, Selection otherwise);
  Result<std::pair<Worker, std::size_t>> ReadWorker(ScenarioWords& words) const;
  Status ReadOption(ScenarioWords& words);
  static Result<raft::ConfigurationChange> ReadChange(ScenarioWords& words);

  // --- The actions of the verbs (scenario_core.cc). Nodes are numbered from 1.
  //
  // Must be called after every input to a core. It drops the messages that were sent over cut
  // links, compares the cores with the reference model, and updates the transcript and the
  // timeline.
  void AfterStep();
  void RecordUpAndDown();
  void RecordConfigurationChanges();
  void Inject(raft::Message message);
  void CompleteWrite(std::size_t node, bool notify);
  Status Elect(std::size_t node, std::optional<std::uint64_t> term);
  Status BeginWithEntries(std::size_t node, std::uint64_t entries);
  Status Propose(std::size_t node, const std::vector<std::string>& payloads);
  static const std::map<std::string, raft::ProposeError>& RejectionNames();
  Status ExpectProposalRejected(std::size_t node, const std::string& why);
  Status Change(std::size_t node, const raft::ConfigurationChange& change);
  Status ExpectChangeRejected(std::size_t node, const raft::ConfigurationChange& change,
                              const std::string& why);
  Status Wipe(std::size_t node);
  Status Crash(std::size_t node, bool lose_log, bool lose_engine, std::size_t surviving_writes);
  Status Start(std::size_t node);
  // Notifies all other running nodes that `node` is alive or dead. Does nothing unless hibernation
  // is enabled.
  void NotifyLiveness(std::size_t node, bool alive);
  Status Resend(std::size_t from, std::size_t to, std::uint64_t after,
                std::optional<std::uint64_t> until, std::optional<std::uint64_t> commit);
  enum class MessageAction : std::uint8_t { kDeliver, kCopy, kDrop };
  // Delivers, copies or drops the matching messages. Returns an error if none matches.
  Status HandleMessages(const Filter& filter, const std::string& text, Selection selection,
                        MessageAction action);
  bool IsHeld(const raft::Message& message) const;
  bool IsPaused(Worker worker, std::size_t node) const { return paused_.contains({worker, node}); }
  bool StepNetwork();
  bool StepNode(std::size_t node);
  // At 100 ms per tick, enough for every scenario to converge.
  static constexpr int kMaxTicks = 400;
  // Runs all steps that are not held, paused or on a down node, until none is left or `done`
  // returns true. Time does not advance.
  Status RunUntilIdle(const std::function<bool()>& done = nullptr);
  Status Tick(int times, const std::function<bool()>& done = nullptr);
  Status TickOne(std::size_t node, std::uint64_t times);
  // Describes how the logs of `nodes` differ, and their applied states too if `states` is set.
  // Returns an empty string if all are up and identical.
  std::string DescribeDifference(const std::vector<std::size_t>& nodes, bool states);
  std::vector<std::size_t> AllNodes() const;
  // Returns the nodes that must converge: the members in the newest leader's configuration, or the
  // initial members if there is no leader.
  std::vector<std::size_t> GroupMembers();
  Status RequireUp(std::size_t node) const;

  // --- Conditions (scenario_core_conditions.cc).
  ScenarioCondition MakeCondition(std::function<bool()> holds, const std::string& otherwise) const;
  Result<ScenarioCondition> CompileMessage(ScenarioWords& words, bool must_exist);
  Result<ScenarioCondition> CompileHas(ScenarioWords& words);
  Result<ScenarioCondition> CompileSame(ScenarioWords& words);
  Result<ScenarioCondition> CompileRead(ScenarioWords& words);
  Result<ScenarioCondition> CompileTranscriptSearch(ScenarioWords& words, bool must_exist);
  std::vector<LogId> LogOf(std::size_t node);
  std::string Describe(const raft::Configuration& configuration) const;
  std::string SubstituteNodeNames(const std::string& trace) const;
  void CollectTranscript();

  raft::testing::TestCluster::Setup setup_;
  std::unique_ptr<raft::testing::TestCluster> cluster_;
  std::unique_ptr<ReferenceModel> model_;
  std::size_t known_messages_ = 0;  // The length of the network queue's already checked prefix.
  std::set<std::pair<std::size_t, std::size_t>> cut_;
  std::vector<Filter> held_;
  std::set<std::pair<Worker, std::size_t>> paused_;
  std::map<std::string, std::pair<std::size_t, raft::ReadId>> reads_;  // By name.
  TimelineRecorder* recorder_ = nullptr;
  std::vector<bool> is_up_;  // Each node's state as last reported to the recorder.
  // Each node's configuration as last written to the transcript.
  std::map<std::size_t, raft::Configuration> members_;
  std::string transcript_;       // The events since the last TakeTranscript().
  std::string full_transcript_;  // All events, for the `told` condition.
};

}  // namespace rutile::sim
