#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "proto/rutile/recovery.pb.h"
#include "recovery/recovery.h"
#include "recovery/roster.h"

namespace rutile::recovery {

// Discovers the surviving nodes and makes blocking calls to them. Not thread-safe.
class Survivors {
 public:
  explicit Survivors(Environment& environment) : environment_(environment) {}

  // Queries the endpoints and, transitively, every node that they know. Fails unless exactly the
  // nodes that the operator has named are lost.
  Status Find(const Options& options);
  // Surveys all survivors, including nodes that have joined since Find(). Fails if one does not
  // respond.
  Result<std::vector<NodeSurvey>> Survey(SurveyRequest::Detail detail);
  // Sends one step to one survivor. Returns the first id if the step allocates ids.
  Result<std::uint64_t> Send(StoreId store, RecoveryStepRequest step);

  const Roster& roster() const { return roster_; }

 private:
  Result<std::vector<NodeSurvey>> Discover(const Options& options);
  // Queries `addresses`, and appends the surveys of nodes that are not yet in `responses`.
  Status QueryNodes(const std::vector<std::string>& addresses, bool are_endpoints,
                    std::vector<NodeSurvey>* responses);

  Environment& environment_;
  Roster roster_;
  ClusterId cluster_;
  std::map<StoreId, std::string> addresses_;  // The address at which each node responded.
};

}  // namespace rutile::recovery
