#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "sim/report/timeline.h"
#include "sim/scenario/scenario_words.h"

namespace rutile::sim {

// A compiled statement. An error ends the scenario.
using ScenarioAction = std::function<Status()>;
// A compiled condition. It returns an empty string if it holds, and otherwise describes the actual
// state.
using ScenarioCondition = std::function<std::string()>;
// The value of a node's field, such as A.term: a number or a string.
using ScenarioValue = std::variant<std::uint64_t, std::string>;
using ScenarioField = std::function<ScenarioValue()>;

// One verb of a level. `compile` parses the verb's arguments, before any statement runs.
struct ScenarioVerb {
  using Compile = std::function<Result<ScenarioAction>(ScenarioWords&)>;
  std::string usage;  // For example "elect NODE [in term N]".
  std::string description;
  Compile compile;
};

// Wraps a function that returns Status or void as a ScenarioAction.
template <class F>
Result<ScenarioAction> MakeAction(F f) {
  if constexpr (std::is_void_v<std::invoke_result_t<F&>>) {
    return ScenarioAction([f = std::move(f)] {
      f();
      return Status();
    });
  } else {
    return ScenarioAction(std::move(f));
  }
}

// The base class of the two environments in which a scenario can run: CoreLevel, where the script
// drives the Raft cores of one group directly, and ClusterLevel, which simulates a whole cluster.
//
// It implements what both share: the verb table, the `expect` verb, and comparisons of node fields.
// Every statement is first compiled to a ScenarioAction, and the actions are run afterwards.
//
// Not thread-safe.
class ScenarioLevel {
 public:
  ScenarioLevel();
  virtual ~ScenarioLevel() = default;
  ScenarioLevel(const ScenarioLevel&) = delete;
  ScenarioLevel& operator=(const ScenarioLevel&) = delete;

  const std::map<std::string, ScenarioVerb>& verbs() const { return verbs_; }
  // Returns a usage line for each condition that `expect` and `run until` accept.
  virtual std::vector<std::string> conditions() const = 0;
  const std::vector<std::string>& nodes() const { return nodes_; }

  // Compiles one statement without running it.
  Result<ScenarioAction> Compile(const ScenarioLine& line);
  // Returns the first invariant violation since the scenario began, or an empty string. It is
  // called after each statement.
  virtual std::string Violation() = 0;
  // Ends all faults and checks that the replicas converge within a time limit.
  virtual Status Converge() = 0;
  // Returns the events since the last call, one per line.
  virtual std::string TakeTranscript() = 0;

  // --- Timeline recording.
  //
  // Records all further events in `recorder`, which must outlive the level. Call it after the whole
  // scenario is compiled and before any statement runs.
  virtual void AttachRecorder(TimelineRecorder& recorder) = 0;
  // Returns the simulated time since the cluster started.
  virtual Duration Now() = 0;
  // Returns the faults of the script that are still in effect, as pairs of a node (counted from 0)
  // and a description.
  virtual std::vector<std::pair<std::size_t, std::string>> ActiveFaults() { return {}; }

 protected:
  // Registers a verb. `usage` describes its arguments.
  void AddVerb(const std::string& name, const std::string& usage, const std::string& description,
               ScenarioVerb::Compile compile);
  // Starts the cluster if necessary. It is called before each statement except `cluster` and
  // `disk`, which define the initial state.
  virtual Status Open() = 0;
  // Compiles a condition that does not begin with NODE.FIELD.
  virtual Result<ScenarioCondition> CompileCondition(ScenarioWords& words) = 0;
  // Compiles NODE.FIELD. `argument` is the text in parentheses, such as B in A.match(B).
  virtual Result<ScenarioField> CompileField(std::size_t node, const std::string& field,
                                             const std::string& argument,
                                             const ScenarioWords& words) = 0;
  Result<ScenarioCondition> CompileAnyCondition(ScenarioWords& words);
  // Parses the node names of the `cluster` verb.
  Status ParseNodeNames(ScenarioWords& words);
  const std::string& NameOf(std::size_t node) const { return nodes_[node - 1]; }
  static Status Failure(const std::string& description) {
    return {Code::kFailedPrecondition, description};
  }

 private:
  Result<ScenarioField> CompileOperand(ScenarioWords& words, std::string* name);
  Result<ScenarioCondition> CompileComparison(ScenarioWords& words);

  std::map<std::string, ScenarioVerb> verbs_;
  std::vector<std::string> nodes_;
};

}  // namespace rutile::sim
