#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "proto/rutile/recovery.pb.h"
#include "recovery/recovery.h"
#include "recovery/roster.h"

namespace rutile::recovery {

// Finds the surviving nodes and makes calls to them.
class Survivors {
 public:
  explicit Survivors(Environment& environment) : environment_(environment) {}

  // Asks the endpoints and every node that one of them knows. Fails unless exactly the nodes that
  // the operator has named are lost.
  Status Find(const Options& options);
  // Surveys all survivors, including nodes that have joined since. Fails if one does not answer.
  Result<std::vector<NodeSurvey>> Survey(SurveyRequest::Detail detail);
  // Sends one step to one survivor. Returns the first id if the step allocates ids.
  Result<std::uint64_t> Send(StoreId store, RecoveryStepRequest step);

  const Roster& roster() const { return roster_; }

 private:
  Result<std::vector<NodeSurvey>> Discover(const Options& options);
  // Asks `addresses`, and adds the answers of nodes that are new to `answers`.
  Status Ask(const std::vector<std::string>& addresses, bool are_endpoints,
             std::vector<NodeSurvey>* answers);

  Environment& environment_;
  Roster roster_;
  ClusterId cluster_;
  std::map<StoreId, std::string> addresses_;  // Each node has answered at this address.
};

}  // namespace rutile::recovery
